package leasestore.spring;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.function.Supplier;
import leasestore.client.Lease;
import leasestore.ledger.HeldLease;
import leasestore.ledger.Transactions.Caller;
import leasestore.ledger.Transactions.Check;
import org.springframework.test.context.transaction.TestTransaction;
import org.springframework.transaction.NoTransactionException;
import org.springframework.transaction.interceptor.TransactionAspectSupport;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * The caller of a {@link WithLease} method or a ledger transaction. What it has read before the lease can be stale, so the work may
 * neither join its transaction nor save its entities. It is for this module's own use.
 */
public final class LeaseCaller implements Caller {
    private record Work(Lease lease, boolean isLedgers) {}

    private static final Work CHECKOUT = new Work(null, true);
    private static final ThreadLocal<Deque<Work>> RUNNING = ThreadLocal.withInitial(ArrayDeque::new);
    private static final Check NONE = () -> {};
    private static final boolean HAS_ENTITIES = Libraries.JPA && Libraries.HIBERNATE;

    /** Null outside a transaction. */
    private final OpenTransaction transaction = OpenTransaction.current();
    private final boolean callsLedger;
    private final boolean isExempt;
    /** Null if the work cannot leave a change to its caller. */
    private final UnflushedChanges unflushedChanges;

    /** Must precede the callee's own transaction. The callee is a ledger transaction, or else a method. */
    public LeaseCaller(boolean allowsEarlierReads, boolean callsLedger) {
        this.callsLedger = callsLedger;
        isExempt = allowsEarlierReads || isTest();
        unflushedChanges = HAS_ENTITIES && !callsLedger && !isExempt ? new UnflushedChanges() : null;
    }

    /** Runs a checkout's call, whose callbacks may take leases in its transactions. */
    public static <T> T runCheckout(Supplier<T> call) {
        RUNNING.get().push(CHECKOUT);
        try {
            return call.get();
        } finally {
            RUNNING.get().pop();
        }
    }

    @Override
    public Check enter(Lease lease, HeldLease held) {
        OpenTransaction own = isJoined() ? null : OpenTransaction.current();
        Check watch = admit(lease, held);
        if (own != null) {
            // A pending lease can follow the start of the callee's own transaction, in which nothing has run yet.
            own.beganAt = System.nanoTime();
            own.onEnd(watch::close);
        }
        Check changes = watch == NONE || unflushedChanges == null ? NONE : unflushedChanges.watch();
        RUNNING.get().push(new Work(lease, callsLedger));
        return () -> {
            RUNNING.get().pop();
            Check untilReturn = own == null ? watch : NONE;
            try (untilReturn) {
                if (watch != NONE) {
                    changes.close();
                    flush();
                }
            }
        };
    }

    @Override
    public void enterUntilCommit(Lease lease, HeldLease held) {
        if (transaction != null) {
            transaction.onEnd(admit(lease, held)::close);
        }
    }

    /** Returns whether the callee, which must be running, is in its caller's transaction. */
    boolean isJoined() {
        return transaction != null && transaction == OpenTransaction.current();
    }

    boolean isSuspended() {
        return transaction != null && !isJoined();
    }

    /** Returns the watch of the callee's entities, if it needs one. */
    private Check admit(Lease lease, HeldLease held) {
        if (isExempt || RUNNING.get().stream().anyMatch(work -> work.lease == lease)) {
            return NONE;
        }
        if (isJoined() && !RUNNING.get().contains(CHECKOUT) && !precedesTransaction(lease, held)) {
            throw new IllegalStateException(("take the lease %s outside the transaction %s, whose earlier reads can be stale. Move the"
                + " lease to the method that begins that transaction, or begin it with ledger.transaction(names, work), which takes several"
                + " leases first. Only if the caller reads nothing that the lease protects, %s")
                .formatted(String.join(", ", lease.names()), transactionName(), EntityReads.WAIVER));
        }
        long since = held == null ? EntityReads.firstFence(lease) : held.since();
        if (!HAS_ENTITIES || EntityReads.isWatched(since)) {
            return NONE;
        }
        flush();
        return EntityReads.watch(lease, since);
    }

    /** Separates the callee's changes from the caller's. They share a session if the callee joins, or uses another manager. */
    private void flush() {
        if (transaction != null) {
            PersistenceContexts.flush();
        }
    }

    private boolean precedesTransaction(Lease lease, HeldLease held) {
        Long beganAt = transaction.beganAt;
        return beganAt != null && (held == null ? lease.wasAcquiredBy(beganAt) : held.since() - beganAt <= 0);
    }

    /** A test must fail where production would, so none of the application's transactions may lie between the test and the call. */
    private boolean isTest() {
        if (!Libraries.TESTS || transaction == null || transaction.outer != null || !TestTransaction.isActive()) {
            return false;
        }
        try {
            TransactionAspectSupport.currentTransactionStatus();
            return false;
        } catch (NoTransactionException noTransactionalMethod) {
            return RUNNING.get().stream().noneMatch(Work::isLedgers);
        }
    }

    private static String transactionName() {
        String name = TransactionSynchronizationManager.getCurrentTransactionName();
        return name == null ? "of its caller" : "of " + name;
    }
}
