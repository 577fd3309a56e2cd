package leasestore.spring.ledger;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Set;
import java.util.WeakHashMap;
import javax.sql.DataSource;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Recognizes a transaction that has committed or rolled back. Spring reports it as active while its callbacks run, but
 * work that joins it is not atomic, and may never be committed.
 */
final class FinishedTransactions {
    /** Spring's connection holders. */
    private static final Set<Object> FINISHED = Collections.synchronizedSet(Collections.newSetFromMap(new WeakHashMap<>()));

    private record Listener(DataSource database) implements TransactionExecutionListener {
        @Override
        public void afterBegin(TransactionExecution transaction, Throwable failure) {
            Object holder = TransactionSynchronizationManager.getResource(database);
            if (failure == null && holder != null && transaction.isNewTransaction() && TransactionSynchronizationManager.isSynchronizationActive()) {
                // A holder that the application has bound can serve several transactions.
                FINISHED.remove(holder);
                TransactionSynchronizationManager.registerSynchronization(new Marker(holder));
            }
        }
    }

    private record Marker(Object holder) implements TransactionSynchronization {
        @Override
        public int getOrder() {
            return HIGHEST_PRECEDENCE;
        }

        @Override
        public void afterCommit() {
            FINISHED.add(holder);
        }

        @Override
        public void afterCompletion(int status) {
            FINISHED.add(holder);
        }
    }

    private FinishedTransactions() {}

    static synchronized void watch(PlatformTransactionManager manager, DataSource database) {
        var configurable = (ConfigurableTransactionManager) manager;
        // The manager's own collection may be immutable, or in use.
        var listeners = new ArrayList<>(configurable.getTransactionExecutionListeners());
        if (listeners.stream().noneMatch(Listener.class::isInstance)) {
            listeners.add(new Listener(database));
            configurable.setTransactionExecutionListeners(listeners);
        }
    }

    static boolean includeCurrent(DataSource database) {
        return FINISHED.contains(TransactionSynchronizationManager.getResource(database));
    }
}
