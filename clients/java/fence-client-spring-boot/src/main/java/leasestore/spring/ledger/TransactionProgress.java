package leasestore.spring.ledger;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.WeakHashMap;
import java.util.function.Supplier;
import javax.sql.DataSource;
import leasestore.ledger.Transactions.CommitWatch;
import leasestore.spring.DefaultFences;
import leasestore.spring.Leases;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Follows a transaction from its start, because a synchronization that is registered later misses the phase in progress.
 * Spring also reports a finished transaction as active while its callbacks run, but work that joins it may never commit.
 */
final class TransactionProgress implements TransactionSynchronization {
    /** By Spring's connection holder. A holder that the application has bound can serve several transactions in turn. */
    private static final Map<Object, TransactionProgress> LATEST = Collections.synchronizedMap(new WeakHashMap<>());
    private static final ThreadLocal<Runnable> AT_NEXT_BEGIN = new ThreadLocal<>();

    /** Precedes the application's listeners. */
    private record FirstListener() implements TransactionExecutionListener {
        @Override
        public void afterBegin(TransactionExecution transaction, Throwable failure) {
            Runnable action = AT_NEXT_BEGIN.get();
            if (action != null && failure == null) {
                AT_NEXT_BEGIN.remove();
                action.run();
            }
        }
    }

    private record Listener(DataSource database) implements TransactionExecutionListener {
        @Override
        public void afterBegin(TransactionExecution transaction, Throwable failure) {
            Object holder = TransactionSynchronizationManager.getResource(database);
            if (failure == null && holder != null && transaction.isNewTransaction() && TransactionSynchronizationManager.isSynchronizationActive()) {
                var progress = new TransactionProgress();
                LATEST.put(holder, progress);
                TransactionSynchronizationManager.registerSynchronization(progress);
                progress.fence();
            }
        }

        /** Runs after every synchronization's beforeCommit and beforeCompletion. */
        @Override
        public void beforeCommit(TransactionExecution transaction) {
            if (transaction.isNewTransaction()) {
                current(database).ifPresent(progress -> progress.check(transaction));
            }
        }

        @Override
        public void afterCommit(TransactionExecution transaction, Throwable failure) {
            afterRollback(transaction, failure);
        }

        /** Spring follows most failed commits with a rollback. */
        @Override
        public void afterRollback(TransactionExecution transaction, Throwable failure) {
            if (transaction.isNewTransaction()) {
                current(database).ifPresent(progress -> progress.commit.throwIfLost(failure));
            }
        }
    }

    private final WatchedCommit commit = new WatchedCommit();
    private final List<Runnable> endActions = new ArrayList<>();
    private boolean finished;
    private boolean suspended;
    /** Null unless its default fence has failed. */
    private RuntimeException fenceFailure;

    private TransactionProgress() {}

    static synchronized void watch(PlatformTransactionManager manager, DataSource database) {
        var configurable = (ConfigurableTransactionManager) manager;
        // The manager's own collection may be immutable, or in use.
        var listeners = new ArrayList<>(configurable.getTransactionExecutionListeners());
        if (listeners.stream().noneMatch(Listener.class::isInstance)) {
            listeners.add(0, new FirstListener());
            listeners.add(new Listener(database));
            configurable.setTransactionExecutionListeners(listeners);
        }
    }

    static Optional<Class<?>> otherListener(PlatformTransactionManager manager) {
        return ((ConfigurableTransactionManager) manager).getTransactionExecutionListeners().stream()
            .filter(listener -> !(listener instanceof Listener || listener instanceof FirstListener)
                && listener.getClass().getPackage() != Leases.class.getPackage())
            .findFirst().map(Object::getClass);
    }

    /** Runs the action in the transaction that {@code begin} starts, before the application's listeners. */
    static <T> T beginWith(Runnable action, Supplier<T> begin) {
        AT_NEXT_BEGIN.set(action);
        try {
            return begin.get();
        } finally {
            AT_NEXT_BEGIN.remove();
        }
    }

    static Optional<TransactionProgress> current(DataSource database) {
        return Optional.ofNullable(LATEST.get(TransactionSynchronizationManager.getResource(database)));
    }

    boolean isFinished() {
        return finished;
    }

    /** A transaction of another manager suspends only the synchronizations, and leaves this one bound. */
    boolean isSuspended() {
        return suspended;
    }

    void watchCommit(CommitWatch watch) {
        commit.add(watch);
    }

    void onEnd(Runnable action) {
        endActions.add(action);
    }

    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    @Override
    public void suspend() {
        suspended = true;
    }

    @Override
    public void resume() {
        suspended = false;
    }

    @Override
    public void beforeCommit(boolean readOnly) {
        if (fenceFailure != null) {
            throw fenceFailure;
        }
    }

    @Override
    public void afterCommit() {
        finish();
        commit.afterCommit();
    }

    @Override
    public void afterCompletion(int status) {
        finish();
        commit.afterCompletion(status);
    }

    /** Spring would not clean up after an exception here. So it fails the commit, and replaces the method's own exception. */
    private void fence() {
        try {
            DefaultFences.transactionBegan();
        } catch (RuntimeException error) {
            fenceFailure = error;
            FailureTranslation.replaceWith(error);
        }
    }

    private void check(TransactionExecution transaction) {
        if (!commit.isWatched()) {
            return;
        }
        // JPA would flush during its commit. A failure there is a rollback, and an entity's listener can add synchronizations.
        if (!transaction.isReadOnly() && transaction instanceof TransactionStatus status) {
            status.flush();
        }
        commit.beforeSend();
        // Spring's JDBC manager commits a transaction that was marked during the callbacks, and then reports a rollback.
        if (transaction.isRollbackOnly()) {
            throw new UnexpectedRollbackException("a callback before the commit marked the transaction as rollback-only");
        }
        commit.sending();
    }

    private void finish() {
        finished = true;
        endActions.forEach(Runnable::run);
        endActions.clear();
    }
}
