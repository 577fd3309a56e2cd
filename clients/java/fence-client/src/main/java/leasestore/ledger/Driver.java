package leasestore.ledger;

import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Wrapper;
import java.util.Optional;

/** Reaches pgJDBC behind a pool's wrappers. It uses reflection, because the client depends on no driver. */
final class Driver {
    /** What the server reported with its last reply. It is unknown with another driver, or a wrapper that hides the driver. */
    enum TransactionState { IDLE, OPEN, FAILED, UNKNOWN }

    private static final Method GET_TRANSACTION_STATE = find("core.BaseConnection", "getTransactionState");

    private Driver() {}

    static TransactionState transactionState(Connection connection) throws SQLException {
        Connection driver = connection(connection);
        return driver == null ? TransactionState.UNKNOWN : TransactionState.valueOf(((Enum<?>) invoke(GET_TRANSACTION_STATE, driver)).name());
    }

    /** Returns the driver's own connection, or null. */
    static Connection connection(Connection wrapper) throws SQLException {
        return (Connection) unwrap(wrapper, GET_TRANSACTION_STATE);
    }

    /**
     * Returns the server's error in the current transaction of the driver's own connection, even a closed one. Spring does not pass
     * a failed commit's exception to its listeners. The driver's field is private, so no outcome may depend on it.
     */
    static Optional<SQLException> lastError(Connection driver) {
        try {
            Object executor = driver.getClass().getMethod("getQueryExecutor").invoke(driver);
            Field error = executor.getClass().getDeclaredField("transactionFailCause");
            return error.trySetAccessible() && error.get(executor) instanceof SQLException found ? Optional.of(found) : Optional.empty();
        } catch (ReflectiveOperationException otherDriver) {
            return Optional.empty();
        }
    }

    /** Returns the object that has the method, or null. */
    static Object unwrap(Wrapper wrapper, Method method) throws SQLException {
        return method != null && wrapper.isWrapperFor(method.getDeclaringClass()) ? wrapper.unwrap(method.getDeclaringClass()) : null;
    }

    static Object invoke(Method method, Object driver, Object... arguments) {
        try {
            return method.invoke(driver, arguments);
        } catch (ReflectiveOperationException error) {
            throw new LedgerException("the driver's " + method.getName() + " failed", error);
        }
    }

    /** Returns null without pgJDBC. */
    static Method find(String type, String name, Class<?>... parameters) {
        try {
            return Class.forName("org.postgresql." + type).getMethod(name, parameters);
        } catch (ReflectiveOperationException otherDriver) {
            return null;
        }
    }
}
