package leasestore.spring;

import java.util.function.BiFunction;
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
import org.hibernate.event.spi.PostLoadEvent;
import org.hibernate.event.spi.PreInsertEvent;
import org.hibernate.integrator.spi.Integrator;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.service.spi.SessionFactoryServiceRegistry;

/**
 * Refuses to save an entity that was loaded before the lease, or a new object for an existing row that was not read under it. Either
 * could overwrite the previous holder's update. Hibernate finds this class as a service. The events' {@code getSession} is avoided,
 * because its type differs between Hibernate 6 and 7.
 */
public final class EntityCheck implements Integrator {
    private static final boolean NO_VETO = false;

    /** Runs before Hibernate's own listener, which loads the rows that the session lacks. */
    private static final class MergeStarts implements MergeEventListener {
        @Override
        public void onMerge(MergeEvent event) {
            EntityReads.noteMerge();
        }

        /** A cascade is part of its parent's merge, which can have loaded its row. */
        @Override
        public void onMerge(MergeEvent event, MergeContext context) {}
    }

    /** Runs after Hibernate's own listener. The result has the values of the merged copy. */
    private static final class Merges implements MergeEventListener {
        @Override
        public void onMerge(MergeEvent event) {
            Object copy = event.getEntity();
            if (copy != null && EntityReads.missedLease(copy).isPresent() && copy != Hibernate.unproxy(event.getResult())) {
                Object result = Hibernate.unproxy(event.getResult());
                BiPredicate<PersistenceContext, EntityEntry> overwrites =
                    (context, entry) -> isUnchecked(entry.getPersister()) && entry.isExistsInDatabase() && !EntityReads.wasInserted(result);
                check(copy, result, overwrites.and((context, entry) -> LoadedEntities.of(copy.getClass()).contains(copy)), EntityCheck::refusal);
                if (EntityReads.wasReadByMerge(result)) {
                    check(copy, result, overwrites, EntityCheck::unreadRowRefusal);
                } else {
                    // The application has built the copy, as a mapper does, from the row that the session already had.
                    check(result, result, overwrites, EntityCheck::refusal);
                }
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
        listeners.getEventListenerGroup(EventType.POST_LOAD).appendListener(EntityCheck::noteLoad);
        listeners.getEventListenerGroup(EventType.PRE_INSERT).appendListener(EntityCheck::noteInsert);
        listeners.getEventListenerGroup(EventType.PRE_UPDATE).appendListener(event -> checkRow(event.getEntity()));
        listeners.getEventListenerGroup(EventType.PRE_DELETE).appendListener(event -> checkRow(event.getEntity()));
        listeners.getEventListenerGroup(EventType.PRE_COLLECTION_UPDATE).appendListener(EntityCheck::checkCollection);
        listeners.getEventListenerGroup(EventType.PRE_COLLECTION_REMOVE).appendListener(EntityCheck::checkCollection);
        listeners.getEventListenerGroup(EventType.MERGE).prependListener(new MergeStarts());
        listeners.getEventListenerGroup(EventType.MERGE).appendListener(new Merges());
    }

    @Override
    public void disintegrate(SessionFactoryImplementor factory, SessionFactoryServiceRegistry services) {}

    /** No rival can update a row that this transaction has created or written. */
    static boolean canOverwrite(EntityEntry entry) {
        return isUnchecked(entry.getPersister()) && entry.getLockMode() != LockMode.WRITE;
    }

    static IllegalStateException refusal(EntityEntry entry, Lease lease) {
        return new IllegalStateException(("an entity of type %s was not read under the lease %s, so saving it could overwrite the previous holder's update."
            + " Read it inside the leased method or the fenced transaction, on the same thread, and change the object that you have read."
            + " If you save an earlier copy, give it a @Version. If the lease does not protect it, %s")
            .formatted(entry.getEntityName(), String.join(", ", lease.names()), EntityReads.WAIVER));
    }

    private static IllegalStateException unreadRowRefusal(EntityEntry entry, Lease lease) {
        return new IllegalStateException(("a new object of type %s has the id of an existing row, which was not read under the lease %s in this"
            + " transaction, so saving it could overwrite the previous holder's update. This happens if save or saveAll gets new objects with natural"
            + " keys, as in a job's second run. Load the entities first, with findById or findAllById, and save them in the same"
            + " @Transactional method; a projection does not count. If the lease does not protect them, %s")
            .formatted(entry.getEntityName(), String.join(", ", lease.names()), EntityReads.WAIVER));
    }

    private static void noteLoad(PostLoadEvent event) {
        noteLoaded(event.getEntity(), event.getPersister());
        EntityReads.note(event.getEntity());
    }

    /** The other types are never refused, so their queries are spared the cost. */
    private static void noteLoaded(Object entity, EntityPersister type) {
        if (isUnchecked(type)) {
            LoadedEntities.of(entity.getClass()).add(entity);
        }
    }

    private static boolean noteInsert(PreInsertEvent event) {
        noteLoaded(event.getEntity(), event.getPersister());
        EntityReads.noteInsert(event.getEntity());
        return NO_VETO;
    }

    private static boolean checkRow(Object entity) {
        check(entity, entity, (context, entry) -> canOverwrite(entry), EntityCheck::refusal);
        return NO_VETO;
    }

    /** The inverse side of an association writes nothing. */
    private static void checkCollection(AbstractCollectionEvent event) {
        check(event.getAffectedOwnerOrNull(), event.getAffectedOwnerOrNull(), (context, owner) -> {
            CollectionEntry entry = context.getCollectionEntry(event.getCollection());
            return canOverwrite(owner) && entry != null && entry.getLoadedPersister() != null && !entry.getLoadedPersister().isInverse();
        }, EntityCheck::refusal);
    }

    /** {@code source} has the values that are saved in the row of {@code managed}. */
    private static void check(Object source, Object managed, BiPredicate<PersistenceContext, EntityEntry> overwrites,
                              BiFunction<EntityEntry, Lease, IllegalStateException> refusal) {
        EntityReads.missedLease(source).ifPresent(lease -> {
            for (SessionImplementor session : PersistenceContexts.sessions()) {
                EntityEntry entry = session.getPersistenceContextInternal().getEntry(managed);
                if (entry != null && overwrites.test(session.getPersistenceContextInternal(), entry)) {
                    throw refusal.apply(entry, lease);
                }
            }
        });
    }

    /** Hibernate itself detects a rival's update of a versioned row. */
    private static boolean isUnchecked(EntityPersister type) {
        return type.isMutable() && !type.isVersioned() && !type.optimisticLockStyle().isAllOrDirty();
    }
}
