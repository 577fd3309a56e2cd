package leasestore.spring.ledger;

import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import org.hibernate.engine.spi.SessionImplementor;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/** Keeps the EntityManager that open-in-view binds to a request, with its stale entities and its connection, out of the ledger's calls. */
final class OpenInView {
    private static final boolean HAS_HIBERNATE = ClassUtils.isPresent("org.hibernate.Session", OpenInView.class.getClassLoader());

    private final EntityManagerFactory factory;

    OpenInView(EntityManagerFactory factory) {
        this.factory = factory;
    }

    /** Detaches the request's entities, and returns its connection to the pool. The EntityManager stays usable. */
    void release() {
        EntityManagerHolder holder = idleHolder();
        if (holder == null) {
            return;
        }
        EntityManager entities = holder.getEntityManager();
        if (HAS_HIBERNATE && entities.getDelegate() instanceof SessionImplementor session) {
            if (session.isDirty()) {
                throw new IllegalStateException("the EntityManager of open-in-view has unsaved changes, which a ledger call would discard; "
                    + "save them first, make them inside the ledger's transaction, or set spring.jpa.open-in-view=false");
            }
            session.getJdbcCoordinator().getLogicalConnection().manualDisconnect();
        }
        entities.clear();
    }

    /** Makes the next transaction use an EntityManager of its own. Returns the action that undoes this. */
    Runnable suspend() {
        release();
        EntityManagerHolder holder = idleHolder();
        // A synchronized one is suspended by the transaction manager.
        if (holder == null || holder.isSynchronizedWithTransaction()) {
            return () -> {};
        }
        TransactionSynchronizationManager.unbindResource(factory);
        return () -> TransactionSynchronizationManager.bindResource(factory, holder);
    }

    private EntityManagerHolder idleHolder() {
        return TransactionSynchronizationManager.isActualTransactionActive()
            ? null
            : (EntityManagerHolder) TransactionSynchronizationManager.getResource(factory);
    }
}
