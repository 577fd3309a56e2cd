package leasestore.spring;

import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.SQLException;

/** Tells whether a connection's transaction may have a snapshot, which would hide later commits from it. */
final class Snapshots {
    /** Null without pgJDBC. */
    private static final Method TRANSACTION_STATE = findTransactionState();

    private Snapshots() {}

    /** Asks the connection for its isolation level, because that can also be a default of the pool or the database. */
    static boolean mayHave(Connection connection) {
        try {
            return !isKnownToBeUnused(connection) && connection.getTransactionIsolation() != Connection.TRANSACTION_READ_COMMITTED;
        } catch (SQLException | ReflectiveOperationException unknown) {
            return true;
        }
    }

    /** pgJDBC sends {@code BEGIN} with the first statement. Until then, the server reports that no transaction is open. */
    private static boolean isKnownToBeUnused(Connection connection) throws SQLException, ReflectiveOperationException {
        if (TRANSACTION_STATE == null || !connection.isWrapperFor(TRANSACTION_STATE.getDeclaringClass())) {
            return false;
        }
        Object driver = connection.unwrap(TRANSACTION_STATE.getDeclaringClass());
        return TRANSACTION_STATE.invoke(driver) instanceof Enum<?> state && state.name().equals("IDLE");
    }

    private static Method findTransactionState() {
        try {
            return Class.forName("org.postgresql.core.BaseConnection").getMethod("getTransactionState");
        } catch (ReflectiveOperationException otherDriver) {
            return null;
        }
    }
}
