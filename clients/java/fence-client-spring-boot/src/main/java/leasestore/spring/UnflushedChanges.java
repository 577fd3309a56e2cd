package leasestore.spring;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import leasestore.ledger.Transactions.Check;
import org.hibernate.Hibernate;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.persister.entity.EntityPersister;

/**
 * Refuses a method's changes to its caller's entities, which the caller would save after the method. It checks all entities of
 * open-in-view. Of a transaction's, it checks only the method's arguments, so that a job's calls do not get slower as it reads rows.
 */
final class UnflushedChanges implements Check {
    private record Cached(SessionImplementor session, Object entity) {
        /** Null once the session has dropped the entity. */
        EntityEntry entry() {
            return session.getPersistenceContextInternal().getEntry(entity);
        }

        boolean isDirty() {
            EntityEntry entry = entry();
            if (entry == null || entry.getLoadedState() == null || !EntityCheck.canOverwrite(entry)) {
                return false;
            }
            EntityPersister type = entry.getPersister();
            return type.findDirty(type.getValues(entity), entry.getLoadedState(), entity, session) != null;
        }
    }

    private final Thread thread = Thread.currentThread();
    private final List<Cached> unchanged = new ArrayList<>();

    UnflushedChanges(Object[] arguments) {
        for (SessionImplementor session : PersistenceContexts.sessions()) {
            Stream<Object> entities = session.isTransactionInProgress()
                ? Arrays.stream(arguments).flatMap(UnflushedChanges::entitiesIn)
                : Arrays.stream(session.getPersistenceContextInternal().reentrantSafeEntityEntries()).map(Map.Entry::getKey);
            entities.map(entity -> new Cached(session, entity)).filter(cached -> cached.entry() != null && !cached.isDirty()).forEach(unchanged::add);
        }
    }

    /** The entities are detached, because the caller can catch the exception and commit. */
    @Override
    public void close() {
        // Advice can move the method to another thread, which must not use these sessions.
        if (thread != Thread.currentThread()) {
            return;
        }
        List<Cached> changed = unchanged.stream().filter(cached -> EntityReads.missedLease(cached.entity).isPresent() && cached.isDirty()).toList();
        if (!changed.isEmpty()) {
            IllegalStateException refusal = EntityCheck.refusal(changed.get(0).entry(), EntityReads.missedLease(changed.get(0).entity).orElseThrow());
            changed.forEach(cached -> cached.session.evict(cached.entity));
            throw refusal;
        }
    }

    /** It loads nothing. */
    private static Stream<Object> entitiesIn(Object argument) {
        if (!Hibernate.isInitialized(argument)) {
            return Stream.empty();
        }
        if (argument instanceof Collection<?> elements) {
            return elements.stream().flatMap(UnflushedChanges::entitiesIn);
        }
        return Stream.ofNullable(Hibernate.unproxy(argument));
    }
}
