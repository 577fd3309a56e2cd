package leasestore.spring.ledger;

import jakarta.persistence.LockModeType;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.Savepoint;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;
import java.util.stream.Stream;
import leasestore.ledger.GrantResult;
import leasestore.ledger.SpendResult;
import leasestore.ledger.VoidResult;
import org.hibernate.Hibernate;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.persister.entity.EntityPersister;

/** Keeps a session's entities from overwriting a balance that has no guard. They must have no unsaved changes. */
final class UnguardedEntities {
    /** The ledger does not know the wallet's tables, but after a credit, the transaction has locked them for writing. */
    private static final String TABLES = """
        SELECT relname FROM pg_class WHERE relname = ANY (?::name[])
        AND (NOT ? OR oid IN (SELECT relation FROM pg_locks WHERE pid = pg_backend_pid() AND mode = 'RowExclusiveLock'))""";

    private final SessionImplementor session;
    private final Map<EntityPersister, List<Object>> loaded = new HashMap<>();

    UnguardedEntities(SessionImplementor session) {
        this.session = session;
        for (var managed : session.getPersistenceContextInternal().reentrantSafeEntityEntries()) {
            loaded.computeIfAbsent(managed.getValue().getPersister(), type -> new ArrayList<>()).add(managed.getKey());
        }
    }

    /** Runs the statement in the session's transaction, and updates the entities. */
    <T> T reloadAfter(Supplier<T> statement) {
        Savepoint start = loaded.keySet().stream().anyMatch(EntityPersister::isVersioned) ? session.doReturningWork(Connection::setSavepoint) : null;
        T result = statement.get();
        keepTables(wroteWallet(result));
        Map<Object, EntityRow> rows = EntityRow.read(session, loaded);
        if (rows.values().stream().anyMatch(row -> row.version() != null && !row.changes().isEmpty())) {
            // A rival may have committed while the wallet function waited for the row. Only undoing the statement shows whose change it is.
            session.doWork(connection -> connection.rollback(start));
            Map<Object, EntityRow> before = EntityRow.read(session, loaded);
            result = statement.get();
            EntityRow.read(session, loaded).forEach((entity, row) -> copyUnlessStale(before.get(entity), rows.get(entity), row));
        } else {
            rows.values().forEach(EntityRow::copyToEntity);
        }
        if (start != null) {
            session.doWork(connection -> connection.releaseSavepoint(start));
        }
        return result;
    }

    /** Updates the entities after a call that has committed. Returns false if some may still be stale. */
    boolean reload() {
        keepTables(false);
        List<EntityRow> rows = EntityRow.read(session, loaded).values().stream().filter(EntityRow::hasEntitysVersion).toList();
        rows.forEach(EntityRow::copyToEntity);
        var collections = new ArrayList<Object>();
        session.getPersistenceContextInternal().forEachCollectionEntry((collection, entry) -> collections.add(collection), false);
        return rows.size() == loaded.values().stream().mapToInt(List::size).sum() && collections.stream().noneMatch(Hibernate::isInitialized);
    }

    /** An entity that a rival has changed keeps its version, so that saving it fails. */
    private void copyUnlessStale(EntityRow before, EntityRow firstRun, EntityRow row) {
        if (before == null || firstRun == null || !before.hasEntitysVersion()) {
            return;
        }
        // The wallet function treats the version alike in both runs, so a difference is a rival's.
        boolean keptVersion = row.hasEntitysVersion();
        if (keptVersion != firstRun.hasEntitysVersion() || row.version() instanceof Number number && !number.equals(firstRun.version())) {
            return;
        }
        row.copyToEntity();
        // Other sessions' copies must become stale, as they would if JPA had written the balance.
        if (row.version() != null && keptVersion && row.differsInUpdatableField(before) && !session.isReadOnly(row.entity())) {
            session.lock(row.entity(), LockModeType.PESSIMISTIC_FORCE_INCREMENT);
        }
    }

    /** Drops the types that cannot hold the balance. The result class of a native query may have no table at all. */
    private void keepTables(boolean writtenOnly) {
        Set<String> found = new HashSet<>();
        session.doWork(connection -> {
            try (var query = connection.prepareStatement(TABLES)) {
                query.setObject(1, loaded.keySet().stream().flatMap(UnguardedEntities::tables).toArray(String[]::new));
                query.setBoolean(2, writtenOnly);
                ResultSet row = query.executeQuery();
                while (row.next()) {
                    found.add(row.getString(1));
                }
            }
        });
        loaded.keySet().removeIf(type -> tables(type).noneMatch(found::contains));
    }

    /** A repeated call locks no table, but the entities can be older than the call that it repeats. */
    private static boolean wroteWallet(Object result) {
        return result instanceof GrantResult grant && grant.applied()
            || result instanceof SpendResult spend && spend.applied()
            || result instanceof VoidResult voided && voided.reversals() > 0;
    }

    private static Stream<String> tables(EntityPersister type) {
        return Stream.of(type.getQuerySpaces()).map(Object::toString)
            .map(name -> name.substring(name.lastIndexOf('.') + 1))
            .map(name -> name.startsWith("\"") ? name.replace("\"", "") : name.toLowerCase(Locale.ROOT));
    }
}
