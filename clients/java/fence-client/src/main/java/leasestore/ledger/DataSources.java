package leasestore.ledger;

import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Map;
import javax.sql.DataSource;

/** Recognizes data sources by reflection, because the client depends on no pool, driver or framework. */
final class DataSources {
    private static final String DRIVER_SOURCE = "org.postgresql.ds.PGSimpleDataSource";
    private static final String HIKARI = "com.zaxxer.hikari.HikariDataSource";
    /** These are null without their library. */
    private static final Class<?> HIKARI_CLASS = load(HIKARI);
    private static final Class<?> SYNCHRONIZATIONS = load("org.springframework.transaction.support.TransactionSynchronizationManager");
    private static final Class<?> DELEGATING = load("org.springframework.jdbc.datasource.DelegatingDataSource");
    private static final Class<?> LENDING = load("org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy");
    private static final Class<?> LAZY = load("org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy");
    /** The getters of HikariCP that every call uses. A search for one compares the names of over a hundred methods. */
    private static final Method HIKARI_AUTOCOMMIT = hikariGetter("isAutoCommit");
    private static final Method HIKARI_SCHEMA = hikariGetter("getSchema");

    private DataSources() {}

    /** Returns whether the source is known to give every thread the same kind of connection. A subclass or wrapper might not. */
    static boolean isPlain(Object source) {
        try {
            return switch (source.getClass().getName()) {
                case DRIVER_SOURCE -> true;
                case HIKARI -> poolsPlainConnections(source);
                default -> false;
            };
        } catch (ReflectiveOperationException unknownVersion) {
            return false;
        }
    }

    /** Like {@link #isPlain}, also behind Spring's lazy proxy. */
    static boolean endsInPlainPool(Object source) {
        try {
            return isPlain(behindLazyProxy(source));
        } catch (ReflectiveOperationException unknownVersion) {
            return false;
        }
    }

    /** Returns whether only a connection's last user can have begun a transaction on it. */
    static boolean isPlainInAutocommit(Object source) {
        try {
            Object pool = behindLazyProxy(source);
            return pool.getClass().getName().equals(HIKARI) && isPlain(pool) && (boolean) get(pool, "isAutoCommit");
        } catch (ReflectiveOperationException unknownVersion) {
            return false;
        }
    }

    /** With autocommit off, HikariCP sets a connection's schema in a transaction that it leaves open. The first rollback undoes that. */
    static boolean canLoseSchema(DataSource source) {
        try {
            Object pool = HIKARI_SCHEMA != null && source.isWrapperFor(HIKARI_CLASS) ? source.unwrap(HIKARI_CLASS) : null;
            return pool != null && !(boolean) HIKARI_AUTOCOMMIT.invoke(pool) && HIKARI_SCHEMA.invoke(pool) != null;
        } catch (ReflectiveOperationException | SQLException | RuntimeException unknownWrapper) {
            return false;
        }
    }

    /** Returns whether the source is Spring's proxy that hands out the connection of this thread's open transaction. */
    static boolean lendsSpringTransaction(DataSource source) {
        try {
            return LENDING != null && source.isWrapperFor(LENDING) && askSpring("isActualTransactionActive") && isBoundInTransaction(source.unwrap(LENDING));
        } catch (ReflectiveOperationException | SQLException unknownVersion) {
            return false;
        }
    }

    /**
     * Returns whether Spring has a transaction of this thread on the source's pool. During transactional event listeners, it has ended.
     * During {@code afterCommit} it has too, but Spring's state and the driver's are then those of a transaction that has yet to send a statement.
     */
    static boolean hasSpringTransaction(DataSource source) {
        try {
            return DELEGATING != null && askSpring("isActualTransactionActive") && askSpring("isSynchronizationActive") && isBoundInTransaction(source);
        } catch (ReflectiveOperationException | SQLException unknownVersion) {
            return false;
        }
    }

    /** JdbcTemplate also binds connections, in autocommit mode, during a transaction on another database. */
    private static boolean isBoundInTransaction(Object source) throws ReflectiveOperationException, SQLException {
        Object pool = target(source);
        for (Map.Entry<?, ?> bound : ((Map<?, ?>) SYNCHRONIZATIONS.getMethod("getResourceMap").invoke(null)).entrySet()) {
            if (target(bound.getKey()) == pool && !((Connection) get(bound.getValue(), "getConnection")).getAutoCommit()) {
                return true;
            }
        }
        return false;
    }

    private static Object behindLazyProxy(Object source) throws ReflectiveOperationException {
        return source.getClass() == LAZY ? get(source, "getTargetDataSource") : source;
    }

    private static Object target(Object source) throws ReflectiveOperationException {
        return DELEGATING.isInstance(source) ? target(DELEGATING.getMethod("getTargetDataSource").invoke(source)) : source;
    }

    private static boolean askSpring(String question) throws ReflectiveOperationException {
        return (boolean) SYNCHRONIZATIONS.getMethod(question).invoke(null);
    }

    private static Class<?> load(String name) {
        try {
            return Class.forName(name, false, DataSources.class.getClassLoader());
        } catch (ClassNotFoundException absent) {
            return null;
        }
    }

    /** Returns null without HikariCP, or if its version lacks the getter. */
    private static Method hikariGetter(String name) {
        try {
            return HIKARI_CLASS == null ? null : HIKARI_CLASS.getMethod(name);
        } catch (NoSuchMethodException | LinkageError unknownVersion) {
            return null;
        }
    }

    /** Reads the settings in the order in which HikariCP prefers them. */
    private static boolean poolsPlainConnections(Object hikari) throws ReflectiveOperationException {
        Object wrapped = get(hikari, "getDataSource");
        if (wrapped != null) {
            return isPlain(wrapped);
        }
        Object className = get(hikari, "getDataSourceClassName");
        if (className != null) {
            return className.equals(DRIVER_SOURCE);
        }
        Object driver = get(hikari, "getDriverClassName");
        return String.valueOf(get(hikari, "getJdbcUrl")).startsWith("jdbc:postgresql:") && (driver == null || driver.equals("org.postgresql.Driver"));
    }

    private static Object get(Object source, String getter) throws ReflectiveOperationException {
        return source.getClass().getMethod(getter).invoke(source);
    }
}
