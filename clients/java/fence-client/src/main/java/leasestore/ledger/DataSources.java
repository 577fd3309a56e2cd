package leasestore.ledger;

import java.sql.SQLException;
import javax.sql.DataSource;

/** Recognizes data sources by reflection, because the client depends on no pool, driver or framework. */
final class DataSources {
    private static final String DRIVER_SOURCE = "org.postgresql.ds.PGSimpleDataSource";

    private DataSources() {}

    /** Returns whether the source is known to give every thread the same kind of connection. A subclass or wrapper might not. */
    static boolean isPlain(Object source) {
        try {
            return switch (source.getClass().getName()) {
                case DRIVER_SOURCE -> true;
                case "com.zaxxer.hikari.HikariDataSource" -> poolsPlainConnections(source);
                default -> false;
            };
        } catch (ReflectiveOperationException unknownVersion) {
            return false;
        }
    }

    /** Returns whether the source is Spring's proxy that hands out the connection of this thread's open transaction. */
    static boolean lendsSpringTransaction(DataSource source) {
        try {
            ClassLoader loader = source.getClass().getClassLoader();
            Class<?> proxy = Class.forName("org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy", false, loader);
            Class<?> manager = Class.forName("org.springframework.transaction.support.TransactionSynchronizationManager", false, loader);
            return source.isWrapperFor(proxy)
                && (boolean) manager.getMethod("isActualTransactionActive").invoke(null)
                && (boolean) manager.getMethod("hasResource", Object.class).invoke(null, get(source.unwrap(proxy), "getTargetDataSource"));
        } catch (ReflectiveOperationException | SQLException notSpring) {
            return false;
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
