package leasestore.spring.ledger;

import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.util.Locale;
import java.util.Set;
import java.util.function.Supplier;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.hibernate.engine.spi.SessionImplementor;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Keeps a transaction's JPA entities from overwriting what the wallet function writes. */
final class CachedEntities {
    /** The ledger does not know the wallet's tables, but they are among those that the transaction has locked for writing. */
    private static final String WRITTEN_TABLES = """
        SELECT lower(relname) FROM pg_locks JOIN pg_class ON pg_class.oid = relation
        WHERE pid = pg_backend_pid() AND mode = 'RowExclusiveLock'""";

    private final EntityManagerFactory factory;
    private final JdbcTemplate jdbc;

    CachedEntities(EntityManagerFactory factory, DataSource database) {
        this.factory = factory;
        jdbc = new JdbcTemplate(database);
    }

    /** Flushes before the statement and, with Hibernate, refreshes afterwards. */
    <T> T synchronizeAround(Supplier<T> statement) {
        if (!(TransactionSynchronizationManager.getResource(factory) instanceof EntityManagerHolder holder)) {
            return statement.get();
        }
        EntityManager entities = holder.getEntityManager();
        entities.flush();
        T result = statement.get();
        if (OpenInView.HAS_HIBERNATE && entities.getDelegate() instanceof SessionImplementor session && session.getStatistics().getEntityCount() > 0) {
            Set<String> written = Set.copyOf(jdbc.queryForList(WRITTEN_TABLES, String.class));
            for (var entry : session.getPersistenceContextInternal().reentrantSafeEntityEntries()) {
                Stream<String> tables = Stream.of(entry.getValue().getPersister().getQuerySpaces()).map(CachedEntities::bareName);
                if (tables.anyMatch(written::contains) && entities.contains(entry.getKey())) {
                    entities.refresh(entry.getKey());
                }
            }
        }
        return result;
    }

    private static String bareName(Object table) {
        String name = table.toString();
        return name.substring(name.lastIndexOf('.') + 1).replace("\"", "").toLowerCase(Locale.ROOT);
    }
}
