package leasestore.spring;

import java.util.function.BiPredicate;
import leasestore.client.Lease;
import org.hibernate.Hibernate;
import org.hibernate.LockMode;
import org.hibernate.boot.Metadata;
import org.hibernate.boot.spi.BootstrapContext;
import org.hibernate.engine.spi.CollectionEntry;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.PersistenceContext;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.AbstractCollectionEvent;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.MergeContext;
import org.hibernate.event.spi.MergeEvent;
import org.hibernate.event.spi.MergeEventListener;
import org.hibernate.event.spi.PreInsertEvent;
import org.hibernate.integrator.spi.Integrator;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.service.spi.SessionFactoryServiceRegistry;

/**
 * Refuses to save an entity that was not read under the lease, because that could overwrite the previous holder's update. Hibernate
 * finds this class as a service. The events' {@code getSession} is avoided, because its type differs between Hibernate 6 and 7.
 */
public final class EntityCheck implements Integrator {
    private static final boolean NO_VETO = false;

    /** Runs after Hibernate's own listener. The result is newly read, but has the values of the merged copy. */
    private static final class Merges implements MergeEventListener {
        @Override
        public void onMerge(MergeEvent event) {
            Object copy = event.getEntity();
            if (copy != null && EntityReads.missedLease(copy).isPresent() && copy != Hibernate.unproxy(event.getResult())) {
                Object result = Hibernate.unproxy(event.getResult());
                check(copy, result, (context, entry) -> isUnchecked(entry) && entry.isExistsInDatabase() && !EntityReads.wasInserted(result));
                EntityReads.note(copy);
            }
        }

        @Override
        public void onMerge(MergeEvent event, MergeContext context) {
            onMerge(event);
        }
    }

    /** Hibernate calls it. */
    public EntityCheck() {}

    @Override
    public void integrate(Metadata metadata, BootstrapContext bootstrap, SessionFactoryImplementor factory) {
        EventListenerRegistry listeners = factory.getEventEngine().getListenerRegistry();
        listeners.getEventListenerGroup(EventType.POST_LOAD).appendListener(event -> EntityReads.note(event.getEntity()));
        listeners.getEventListenerGroup(EventType.PRE_INSERT).appendListener(EntityCheck::noteInsert);
        listeners.getEventListenerGroup(EventType.PRE_UPDATE).appendListener(event -> checkRow(event.getEntity()));
        listeners.getEventListenerGroup(EventType.PRE_DELETE).appendListener(event -> checkRow(event.getEntity()));
        listeners.getEventListenerGroup(EventType.PRE_COLLECTION_UPDATE).appendListener(EntityCheck::checkCollection);
        listeners.getEventListenerGroup(EventType.PRE_COLLECTION_REMOVE).appendListener(EntityCheck::checkCollection);
        listeners.getEventListenerGroup(EventType.MERGE).appendListener(new Merges());
    }

    @Override
    public void disintegrate(SessionFactoryImplementor factory, SessionFactoryServiceRegistry services) {}

    /** No rival can update a row that this transaction has created or written. */
    static boolean canOverwrite(EntityEntry entry) {
        return isUnchecked(entry) && entry.getLockMode() != LockMode.WRITE;
    }

    static IllegalStateException refusal(EntityEntry entry, Lease lease) {
        return new IllegalStateException(("an entity of type %s was not read under the lease %s, so saving it could overwrite the previous holder's update."
            + " Read it inside the leased method or the fenced transaction, on the same thread, and change the object that you have read."
            + " If you save an earlier copy, give it a @Version. If the lease does not protect it, %s")
            .formatted(entry.getEntityName(), String.join(", ", lease.names()), EntityReads.WAIVER));
    }

    private static boolean noteInsert(PreInsertEvent event) {
        EntityReads.noteInsert(event.getEntity());
        return NO_VETO;
    }

    private static boolean checkRow(Object entity) {
        check(entity, entity, (context, entry) -> canOverwrite(entry));
        return NO_VETO;
    }

    /** The inverse side of an association writes nothing. */
    private static void checkCollection(AbstractCollectionEvent event) {
        check(event.getAffectedOwnerOrNull(), event.getAffectedOwnerOrNull(), (context, owner) -> {
            CollectionEntry entry = context.getCollectionEntry(event.getCollection());
            return canOverwrite(owner) && entry != null && entry.getLoadedPersister() != null && !entry.getLoadedPersister().isInverse();
        });
    }

    /** {@code source} has the values that are saved in the row of {@code managed}. */
    private static void check(Object source, Object managed, BiPredicate<PersistenceContext, EntityEntry> overwrites) {
        EntityReads.missedLease(source).ifPresent(lease -> {
            for (SessionImplementor session : PersistenceContexts.sessions()) {
                EntityEntry entry = session.getPersistenceContextInternal().getEntry(managed);
                if (entry != null && overwrites.test(session.getPersistenceContextInternal(), entry)) {
                    throw refusal(entry, lease);
                }
            }
        });
    }

    /** Hibernate itself detects a rival's update of a versioned row. */
    private static boolean isUnchecked(EntityEntry entry) {
        EntityPersister type = entry.getPersister();
        return type.isMutable() && !type.isVersioned() && !type.optimisticLockStyle().isAllOrDirty();
    }
}
