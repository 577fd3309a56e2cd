package leasestore.spring;

import org.hibernate.Session;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Warns of a JPA persistence context that is older than the lease. It cannot be repaired here: clearing it would drop
 * the caller's changes, and refreshing it would defeat the caller's version checks.
 */
final class PersistenceContexts {
    private PersistenceContexts() {}

    static void warnIfOpen(LeaseMethod method) {
        for (Object resource : TransactionSynchronizationManager.getResourceMap().values()) {
            if (!(resource instanceof EntityManagerHolder holder)) {
                continue;
            }
            if (!holder.isSynchronizedWithTransaction()) {
                method.warn("open-in-view opened a JPA EntityManager before the lease. Entities that the request has already read are stale,"
                    + " so updates can be lost, and a waiting request keeps its database connection. Set spring.jpa.open-in-view=false");
            } else if (mayHaveEntities(holder)) {
                method.warn("the caller's transaction read JPA entities before the lease. They are stale, so updates to them can be lost."
                    + " Take the lease before the transaction begins, with spring.jpa.open-in-view=false, or refresh them");
            }
        }
    }

    private static boolean mayHaveEntities(EntityManagerHolder holder) {
        if (Libraries.HIBERNATE && holder.getEntityManager() instanceof Session session) {
            return session.getStatistics().getEntityCount() > 0;
        }
        return true;
    }
}
