package leasestore.spring.ledger;

import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.sql.Connection;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Predicate;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.hibernate.engine.spi.SessionImplementor;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.jdbc.core.ConnectionCallback;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Decides what a grant, spend or void does to the thread's JPA entities. With a guarded balance, they stay as they are. */
final class CachedEntities {
    private static final Logger LOG = LoggerFactory.getLogger(CachedEntities.class);

    private final EntityManagerFactory factory;
    private final DataSource database;
    private final OpenInView view;
    private final AtomicBoolean warned = new AtomicBoolean();

    CachedEntities(EntityManagerFactory factory, DataSource database, OpenInView view) {
        this.factory = factory;
        this.database = database;
        this.view = view;
    }

    <T> T inTransaction(Predicate<Connection> guarded, Supplier<T> statement) {
        if (!(TransactionSynchronizationManager.getResource(factory) instanceof EntityManagerHolder holder)) {
            return statement.get();
        }
        EntityManager entities = holder.getEntityManager();
        // The wallet function may need a member that this transaction has just created.
        entities.flush();
        if (areAtRisk(entities, guarded) && OpenInView.HAS_HIBERNATE && entities.getDelegate() instanceof SessionImplementor session) {
            return new UnguardedEntities(session).reloadAfter(statement);
        }
        return statement.get();
    }

    <T> T outsideTransaction(Predicate<Connection> guarded, Supplier<T> call) {
        EntityManagerHolder holder = view.idleHolder();
        if (holder == null || !areAtRisk(holder.getEntityManager(), guarded)) {
            view.disconnect();
            return call.get();
        }
        view.refuseUnsavedChanges();
        view.disconnect();
        boolean fresh = false;
        try {
            T result = call.get();
            fresh = reload(holder.getEntityManager());
            return result;
        } finally {
            if (!fresh) {
                holder.getEntityManager().clear();
            }
        }
    }

    /** A failure here must not hide the result of a committed call. */
    private boolean reload(EntityManager entities) {
        try {
            try {
                return OpenInView.HAS_HIBERNATE && entities.getDelegate() instanceof SessionImplementor session && new UnguardedEntities(session).reload();
            } finally {
                view.disconnect();
            }
        } catch (RuntimeException error) {
            LOG.warn("cannot reload the request's entities after a ledger call, so they are detached", error);
            return false;
        }
    }

    /** The answer is not cached: tenants differ, and a guard can be added or dropped while the application runs. */
    private boolean areAtRisk(EntityManager entities, Predicate<Connection> guarded) {
        if (!OpenInView.mayHaveEntities(entities) || ask(entities, guarded)) {
            return false;
        }
        if (!warned.getAndSet(true)) {
            LOG.warn("the wallet has no guard, so a JPA entity that another request has read can overwrite a credit. Change balances only through"
                + " the ledger, map them with @Column(updatable = false), and call ledger_guard_balance(table, column) in a migration");
        }
        return true;
    }

    private boolean ask(EntityManager entities, Predicate<Connection> question) {
        if (OpenInView.HAS_HIBERNATE && entities.getDelegate() instanceof SessionImplementor session) {
            return question.test(session.getJdbcCoordinator().getLogicalConnection().getPhysicalConnection());
        }
        return new JdbcTemplate(database).execute((ConnectionCallback<Boolean>) question::test);
    }
}
