package leasestore.spring;

import java.util.ArrayList;
import java.util.List;
import java.util.function.BooleanSupplier;
import leasestore.ledger.Transactions.Check;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.persister.collection.CollectionPersister;
import org.hibernate.persister.entity.EntityPersister;

/**
 * Refuses a method's changes to its caller's entities, which the caller would save after the method. Hibernate reports no change before a
 * flush, and a suspended transaction cannot flush, so this compares each cached entity before and after the method.
 */
final class UnflushedChanges {
    private record Watched(SessionImplementor session, Object entity, BooleanSupplier hasChanged) {
        /** Null once the session has dropped the entity. */
        EntityEntry entry() {
            return session.getPersistenceContextInternal().getEntry(entity);
        }

        boolean wouldOverwrite() {
            return canOverwrite(entry()) && hasChanged.getAsBoolean() && EntityReads.missedLease(entity).isPresent();
        }

        /** A collection that the entity no longer refers to would stay in the session, and be deleted. */
        void discard() {
            EntityEntry entry = entry();
            if (entry != null) {
                entry.getPersister().setValues(entity, entry.getLoadedState());
                session.evict(entity);
            }
        }
    }

    private final Thread thread = Thread.currentThread();
    /** The caller's, which the method's own transaction can suspend. */
    private final List<SessionImplementor> sessions = PersistenceContexts.sessions();
    private final List<Watched> watched = new ArrayList<>();

    /** Notes the state of the entities. The result compares it when it is closed. */
    Check watch() {
        // Advice can move the method to another thread, which must not use these sessions.
        if (thread == Thread.currentThread()) {
            for (SessionImplementor session : sessions) {
                watchColumns(session);
                watchCollections(session);
            }
        }
        return this::refuseChanges;
    }

    private void watchColumns(SessionImplementor session) {
        for (var cached : session.getPersistenceContextInternal().reentrantSafeEntityEntries()) {
            Object entity = cached.getKey();
            EntityEntry entry = cached.getValue();
            if (canOverwrite(entry)) {
                EntityPersister type = entry.getPersister();
                Object[] values = type.getValues(entity);
                // The loaded state is a deep copy, so it also shows a change inside a value.
                Object[] before = type.findDirty(values, entry.getLoadedState(), entity, session) == null ? entry.getLoadedState() : values;
                watched.add(new Watched(session, entity, () -> type.findDirty(type.getValues(entity), before, entity, session) != null));
            }
        }
    }

    /** The inverse side of an association writes nothing. */
    private void watchCollections(SessionImplementor session) {
        session.getPersistenceContextInternal().forEachCollectionEntry((collection, entry) -> {
            CollectionPersister type = entry.getLoadedPersister();
            if (type != null && !type.isInverse() && collection.wasInitialized() && entry.getSnapshot() != null && collection.equalsSnapshot(type)) {
                watched.add(new Watched(session, collection.getOwner(), () -> !collection.equalsSnapshot(type)));
            }
        }, false);
    }

    /** The entities are detached, because the caller can catch the exception and commit. */
    private void refuseChanges() {
        List<Watched> changed = watched.stream().filter(Watched::wouldOverwrite).toList();
        if (!changed.isEmpty()) {
            IllegalStateException refusal = EntityCheck.refusal(changed.get(0).entry(), EntityReads.missedLease(changed.get(0).entity).orElseThrow());
            changed.forEach(Watched::discard);
            throw refusal;
        }
    }

    private static boolean canOverwrite(EntityEntry entry) {
        return entry != null && entry.getLoadedState() != null && EntityCheck.canOverwrite(entry);
    }
}
