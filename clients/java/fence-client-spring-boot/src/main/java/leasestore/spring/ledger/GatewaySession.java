package leasestore.spring.ledger;

import jakarta.persistence.EntityManager;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import org.hibernate.Session;
import org.hibernate.SessionBuilder;
import org.hibernate.engine.jdbc.connections.spi.JdbcConnectionAccess;
import org.hibernate.engine.spi.SessionImplementor;
import org.springframework.aop.support.AopUtils;

/**
 * A Hibernate session that has a pool connection only while it has a statement, a transaction or a changed setting.
 *
 * <p>Hibernate's own release mode does not fit. It keeps the connection after a lazy load, and makes Spring refuse a
 * transaction that names an isolation level.
 */
final class GatewaySession implements AutoCloseable {
    final EntityManager entities;
    private final JdbcConnectionAccess pool;
    private final Set<Statement> statements = new HashSet<>();
    /** The original value of each changed setting, by the name of its setter. */
    private final Map<String, Object> changed = new HashMap<>();
    /** Null while it is in the pool. */
    private Connection borrowed;

    GatewaySession(EntityManager ofRequest) {
        pool = ((SessionImplementor) ofRequest.getDelegate()).getJdbcConnectionAccess();
        Connection connection = proxy(Connection.class, (proxy, method, arguments) -> onConnection(method, arguments));
        SessionBuilder withRequestsTenant = ((Session) ofRequest.getDelegate()).sessionWithOptions();
        entities = withRequestsTenant.connection(connection).openSession();
    }

    @Override
    public void close() throws SQLException {
        try {
            entities.close();
        } finally {
            release();
        }
    }

    private Object onConnection(Method method, Object[] arguments) throws Throwable {
        if (borrowed == null) {
            borrowed = pool.obtainConnection();
        }
        String name = method.getName();
        if (name.startsWith("set") && method.getReturnType() == void.class) {
            changed.putIfAbsent(name, valueBefore(name));
            changed.remove(name, arguments[arguments.length - 1]);
        }
        Object result = AopUtils.invokeJoinpointUsingReflection(borrowed, method, arguments);
        if (result instanceof Statement statement) {
            statements.add(statement);
            return proxy(method.getReturnType(), (proxy, call, values) -> onStatement(statement, call, values));
        }
        boolean endedTransaction = arguments == null && (name.equals("commit") || name.equals("rollback"));
        // A result that is an object, such as metadata, may still need the connection.
        if (endedTransaction || method.getReturnType().isPrimitive() && !isInTransaction()) {
            releaseIfUnused();
        }
        return result;
    }

    private Object onStatement(Statement statement, Method method, Object[] arguments) throws Throwable {
        Object result = AopUtils.invokeJoinpointUsingReflection(statement, method, arguments);
        if (method.getName().equals("close") && statements.remove(statement) && !isInTransaction()) {
            releaseIfUnused();
        }
        return result;
    }

    /** Any other setting never counts as restored. */
    private Object valueBefore(String setter) throws SQLException {
        return switch (setter) {
            case "setAutoCommit" -> borrowed.getAutoCommit();
            case "setReadOnly" -> borrowed.isReadOnly();
            case "setTransactionIsolation" -> borrowed.getTransactionIsolation();
            case "setNetworkTimeout" -> borrowed.getNetworkTimeout();
            default -> new Object();
        };
    }

    /** Hibernate also uses the connection while the session opens and closes. */
    private boolean isInTransaction() {
        return entities != null && entities.isOpen() && entities.getTransaction().isActive();
    }

    private void releaseIfUnused() throws SQLException {
        if (statements.isEmpty() && changed.isEmpty()) {
            release();
        }
    }

    private void release() throws SQLException {
        Connection returned = borrowed;
        borrowed = null;
        if (returned != null) {
            pool.releaseConnection(returned);
        }
    }

    private static <T> T proxy(Class<T> type, InvocationHandler handler) {
        InvocationHandler withIdentity = (proxy, method, arguments) -> switch (method.getName()) {
            case "equals" -> proxy == arguments[0];
            case "hashCode" -> System.identityHashCode(proxy);
            case "toString" -> type.getSimpleName() + " of a gateway call";
            default -> handler.invoke(proxy, method, arguments);
        };
        return type.cast(Proxy.newProxyInstance(GatewaySession.class.getClassLoader(), new Class<?>[] {type}, withIdentity));
    }
}
