package leasestore.spring;

import java.lang.ref.WeakReference;
import java.util.ArrayList;
import java.util.List;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** A transaction of any manager, from its start to its commit or rollback. Spring still reports it as active in the callbacks after that. */
final class OpenTransaction implements TransactionSynchronization {
    private static final ThreadLocal<OpenTransaction> LATEST = new ThreadLocal<>();

    /** A reading of {@link System#nanoTime}, or null if its manager has no listener. */
    Long beganAt;
    /** Null unless it is nested in another. */
    final OpenTransaction outer = latest();
    /** Weak, because the thread keeps this object until its next transaction. */
    private final WeakReference<TransactionExecution> execution;
    private final List<Runnable> endActions = new ArrayList<>();
    private boolean isSuspended;
    private boolean hasEnded;

    private OpenTransaction(TransactionExecution execution) {
        this.execution = new WeakReference<>(execution);
        TransactionSynchronizationManager.registerSynchronization(this);
        LATEST.set(this);
    }

    static void began(TransactionExecution execution) {
        new OpenTransaction(execution).beganAt = System.nanoTime();
    }

    /** Returns null outside a transaction. */
    static OpenTransaction current() {
        if (!TransactionSynchronizationManager.isActualTransactionActive() || !TransactionSynchronizationManager.isSynchronizationActive()) {
            return null;
        }
        OpenTransaction latest = latest();
        if (latest == null || latest.isSuspended) {
            return new OpenTransaction(null);
        }
        return latest.hasEnded ? null : latest;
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
        isSuspended = true;
    }

    @Override
    public void resume() {
        isSuspended = false;
    }

    @Override
    public void afterCommit() {
        afterCompletion(STATUS_COMMITTED);
    }

    @Override
    public void afterCompletion(int status) {
        hasEnded = true;
        endActions.forEach(Runnable::run);
        endActions.clear();
    }

    /** Skips the transactions whose last callback has returned. */
    private static OpenTransaction latest() {
        OpenTransaction latest = LATEST.get();
        while (latest != null && latest.isCompleted()) {
            latest = latest.outer;
        }
        return latest;
    }

    private boolean isCompleted() {
        TransactionExecution status = execution.get();
        return hasEnded && (status == null || status.isCompleted());
    }
}
