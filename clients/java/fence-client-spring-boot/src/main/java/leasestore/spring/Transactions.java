package leasestore.spring;

import java.sql.Connection;
import java.util.Collection;
import java.util.stream.Stream;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The thread's current transaction. */
final class Transactions {
    private Transactions() {}

    /** Open-in-view also keeps a connection, once it has used one. */
    static boolean mayHoldConnection() {
        return !resources().stream().allMatch(resource -> Libraries.JPA && PersistenceContexts.isUnused(resource));
    }

    /** Returns whether the transaction is known to have neither a snapshot nor cached entities, which would hide later commits. */
    static boolean readsLatest() {
        if (!Libraries.JDBC || Libraries.JPA && PersistenceContexts.mayHaveEntities()) {
            return false;
        }
        return connections().findAny().isPresent() && !mayHaveSnapshot();
    }

    /** Returns whether a JDBC transaction of this thread is above READ COMMITTED, and may have run a statement. */
    static boolean mayHaveSnapshot() {
        return Libraries.JDBC && connections().anyMatch(Snapshots::mayHave);
    }

    static boolean runAfterCurrent(Runnable action) {
        if (!TransactionSynchronizationManager.isSynchronizationActive()) {
            return false;
        }
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCompletion(int status) {
                action.run();
            }
        });
        return true;
    }

    static void checkBeforeCommit(MethodLease held) {
        if (TransactionSynchronizationManager.isSynchronizationActive() && TransactionSynchronizationManager.isActualTransactionActive()) {
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void beforeCommit(boolean readOnly) {
                    held.checkCommit(this);
                }
            });
        }
    }

    private static Collection<Object> resources() {
        return TransactionSynchronizationManager.getResourceMap().values();
    }

    private static Stream<Connection> connections() {
        return resources().stream().filter(ConnectionHolder.class::isInstance).map(holder -> ((ConnectionHolder) holder).getConnection());
    }
}
