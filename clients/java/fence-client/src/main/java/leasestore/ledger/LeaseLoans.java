package leasestore.ledger;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import leasestore.client.Lease;
import leasestore.ledger.ThreadLeases.Use;

/**
 * An autocommit call takes its player's lease and then a connection, but a transaction has its connection first. If
 * transactions queued for the lease behind such a call, they could hold every connection that it waits for.
 *
 * <p>So they borrow its lease instead, when the call ends or while it lacks a connection. The fence's row lock orders them.
 * They thereby also pass the player's queued autocommit calls, which can take longer than a transaction may wait.
 */
final class LeaseLoans {
    private static final long POLL_MS = 2;

    /** The last user releases the lease. */
    private record Loan(Lease lease, BooleanSupplier lacksConnection, AtomicInteger users) {
        void release() {
            if (users.decrementAndGet() == 0) {
                lease.releaseInBackground();
            }
        }
    }

    private static final class Borrower {
        volatile Loan loan;
    }

    /** The calls in progress for one player. */
    private static final class Calls {
        final List<Borrower> borrowers = new ArrayList<>();
        /** The transactions that ask the store, because there was no autocommit call before them. */
        final List<Borrower> acquirers = new ArrayList<>();
        int autocommits;
        Loan held;

        void lend(Loan loan) {
            if (!borrowers.isEmpty() && loan.lease().isValid()) {
                loan.users().addAndGet(borrowers.size());
                borrowers.forEach(borrower -> borrower.loan = loan);
                borrowers.clear();
            }
        }
    }

    private final Map<String, Calls> byPlayer = new HashMap<>();

    Use forAutocommit(String player, LeaseOptions options, Runnable onContention, BooleanSupplier lacksConnection,
        Function<LeaseOptions, Lease> acquire) {
        update(player, calls -> ++calls.autocommits);
        try {
            Lease lease = acquire.apply(await(player, options, onContention, calls -> calls.acquirers.isEmpty()));
            Loan loan = update(player, calls -> calls.held = new Loan(lease, lacksConnection, new AtomicInteger(1)));
            return new Use(lease, () -> endAutocommit(player, loan));
        } catch (RuntimeException | Error error) {
            update(player, calls -> --calls.autocommits);
            throw error;
        }
    }

    Use forTransaction(String player, LeaseOptions options, Function<LeaseOptions, Lease> acquire) {
        var borrower = new Borrower();
        update(player, calls -> calls.borrowers.add(borrower));
        LeaseOptions remaining = await(player, options, () -> {}, calls -> {
            if (calls.held != null && calls.held.lacksConnection().getAsBoolean()) {
                calls.lend(calls.held);
            }
            return borrower.loan != null || calls.autocommits == 0 && calls.acquirers.add(borrower);
        });
        update(player, calls -> calls.borrowers.remove(borrower));
        try {
            if (borrower.loan != null) {
                return new Use(borrower.loan.lease(), borrower.loan::release);
            }
            Lease lease = acquire.apply(remaining);
            return new Use(lease, lease::releaseInBackground);
        } finally {
            update(player, calls -> calls.acquirers.remove(borrower));
        }
    }

    private void endAutocommit(String player, Loan loan) {
        update(player, calls -> {
            calls.lend(loan);
            if (calls.held == loan) {
                calls.held = null;
            }
            return --calls.autocommits;
        });
        loan.release();
    }

    /** Returns the options with the rest of the wait. The acquire that follows reports a timeout or an interrupt. */
    private LeaseOptions await(String player, LeaseOptions options, Runnable onWait, Function<Calls, Boolean> isReady) {
        long startedAt = System.nanoTime();
        Duration left = options.maxWait();
        while (!update(player, isReady) && !left.isNegative()) {
            onWait.run();
            try {
                Thread.sleep(POLL_MS);
            } catch (InterruptedException interrupt) {
                Thread.currentThread().interrupt();
                break;
            }
            left = options.maxWait().minusNanos(System.nanoTime() - startedAt);
        }
        return options.waitingAtMost(left.isNegative() ? Duration.ZERO : left);
    }

    private synchronized <T> T update(String player, Function<Calls, T> change) {
        Calls calls = byPlayer.computeIfAbsent(player, key -> new Calls());
        T result = change.apply(calls);
        if (calls.autocommits == 0 && calls.borrowers.isEmpty() && calls.acquirers.isEmpty()) {
            byPlayer.remove(player);
        }
        return result;
    }
}
