package leasestore.spring;

import leasestore.client.Lease;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The thread's current transaction. */
final class Transactions {
    private Transactions() {}

    /** Open-in-view also keeps a connection, once it has used one. */
    static boolean mayHoldConnection() {
        return !TransactionSynchronizationManager.getResourceMap().isEmpty();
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

    static void checkBeforeCommit(Lease lease) {
        if (TransactionSynchronizationManager.isSynchronizationActive() && TransactionSynchronizationManager.isActualTransactionActive()) {
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void beforeCommit(boolean readOnly) {
                    HeldLease.checkCommit(held -> held.lease == lease);
                }
            });
        }
    }
}
