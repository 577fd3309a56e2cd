package leasestore.spring;

import jakarta.persistence.EntityManager;
import java.sql.SQLException;
import java.util.List;
import org.hibernate.FlushMode;
import org.hibernate.Session;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.resource.jdbc.spi.LogicalConnectionImplementor;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The thread's JPA persistence contexts. */
final class PersistenceContexts {
    private PersistenceContexts() {}

    /** Requires Hibernate. */
    static List<SessionImplementor> sessions() {
        return holders().stream().map(EntityManagerHolder::getEntityManager).filter(EntityManager::isOpen).map(EntityManager::getDelegate)
            .filter(SessionImplementor.class::isInstance).map(SessionImplementor.class::cast).toList();
    }

    /** Requires Hibernate. Spring gives a read-only transaction the manual mode. */
    static void flush() {
        sessions().stream().filter(session -> session.isTransactionInProgress() && session.getHibernateFlushMode() != FlushMode.MANUAL).forEach(Session::flush);
    }

    /** Returns whether this is a context of open-in-view that has neither a connection nor entities, which a rollback would detach. */
    static boolean isUnused(Object resource) {
        return resource instanceof EntityManagerHolder holder && !holder.isSynchronizedWithTransaction()
            && !mayHaveEntities(holder) && !connectionOf(holder).isPhysicallyConnected();
    }

    /**
     * Returns whether a context of open-in-view is known to have a connection, so that its next transaction does not wait for the pool.
     * A finished transaction's context is still bound during its callbacks, but a new transaction does not use its connection.
     */
    static boolean hasConnection() {
        return Libraries.HIBERNATE && holders().stream().anyMatch(holder -> !holder.isSynchronizedWithTransaction()
            && holder.getEntityManager() instanceof Session && connectionOf(holder).isPhysicallyConnected());
    }

    /** Returns the connection that open-in-view keeps after a transaction. Every context must have been unused before it. */
    static void disconnect() {
        holders().forEach(holder -> connectionOf(holder).manualDisconnect());
    }

    /** Open-in-view keeps its connection after a takeover has closed it, so a retry could not begin. Requires Hibernate. */
    static void dropClosedConnections() {
        for (EntityManagerHolder holder : holders()) {
            if (!holder.isSynchronizedWithTransaction() && holder.getEntityManager() instanceof Session && isClosed(connectionOf(holder))) {
                connectionOf(holder).manualDisconnect();
            }
        }
    }

    static boolean mayHaveEntities() {
        return holders().stream().anyMatch(PersistenceContexts::mayHaveEntities);
    }

    private static List<EntityManagerHolder> holders() {
        return TransactionSynchronizationManager.getResourceMap().values().stream()
            .filter(EntityManagerHolder.class::isInstance)
            .map(EntityManagerHolder.class::cast)
            .toList();
    }

    /** Requires Hibernate. */
    private static LogicalConnectionImplementor connectionOf(EntityManagerHolder holder) {
        return ((SessionImplementor) holder.getEntityManager().getDelegate()).getJdbcCoordinator().getLogicalConnection();
    }

    private static boolean isClosed(LogicalConnectionImplementor connection) {
        try {
            return connection.isPhysicallyConnected() && connection.getPhysicalConnection().isClosed();
        } catch (SQLException unusable) {
            return true;
        }
    }

    private static boolean mayHaveEntities(EntityManagerHolder holder) {
        if (Libraries.HIBERNATE && holder.getEntityManager() instanceof Session session) {
            return session.getStatistics().getEntityCount() > 0;
        }
        return true;
    }
}
