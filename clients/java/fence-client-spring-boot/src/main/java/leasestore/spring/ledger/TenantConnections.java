package leasestore.spring.ledger;

import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.util.Objects;
import org.hibernate.JDBCException;
import org.hibernate.engine.jdbc.connections.spi.MultiTenantConnectionProvider;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.engine.spi.SessionImplementor;
import org.springframework.aop.support.AopUtils;
import org.springframework.jdbc.datasource.AbstractDataSource;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Connections to the schema or database of the thread's Hibernate tenant. The manager's data source knows no tenant. */
final class TenantConnections extends AbstractDataSource {
    private final EntityManagerFactory factory;

    private TenantConnections(EntityManagerFactory factory) {
        this.factory = factory;
    }

    /** Returns null unless Hibernate chooses connections by tenant. */
    static TenantConnections of(EntityManagerFactory factory) {
        Object provided = factory instanceof EntityManagerFactoryInfo proxy ? proxy.getNativeEntityManagerFactory() : factory;
        boolean hasTenants = provided instanceof SessionFactoryImplementor sessions
            && sessions.getServiceRegistry().getService(MultiTenantConnectionProvider.class) != null;
        return hasTenants ? new TenantConnections(factory) : null;
    }

    /** A session keeps the tenant with which it was opened. If the thread has changed its tenant since, either could be meant. */
    void checkBoundSession() {
        if (TransactionSynchronizationManager.getResource(factory) instanceof EntityManagerHolder holder) {
            try (EntityManager fresh = factory.createEntityManager()) {
                String bound = session(holder.getEntityManager()).getTenantIdentifier();
                String current = session(fresh).getTenantIdentifier();
                if (!Objects.equals(bound, current)) {
                    throw new IllegalStateException("the current tenant is " + current + ", but this thread's EntityManager belongs to " + bound
                        + "; set the tenant before the EntityManager opens, or call the ledger in a transaction with a new one");
                }
            }
        }
    }

    /** Closing the connection closes its session, so that the application's provider can reset it. */
    @Override
    public Connection getConnection() throws SQLException {
        EntityManager entities = factory.createEntityManager();
        Connection connection;
        try {
            connection = session(entities).getJdbcCoordinator().getLogicalConnection().getPhysicalConnection();
        } catch (RuntimeException error) {
            entities.close();
            throw error instanceof JDBCException jdbc ? jdbc.getSQLException() : new SQLException(error.getMessage(), error);
        }
        InvocationHandler handler = (proxy, method, arguments) -> switch (method.getName()) {
            case "close" -> {
                close(entities);
                yield null;
            }
            case "equals" -> proxy == arguments[0];
            default -> AopUtils.invokeJoinpointUsingReflection(connection, method, arguments);
        };
        return (Connection) Proxy.newProxyInstance(getClass().getClassLoader(), new Class<?>[] {Connection.class}, handler);
    }

    @Override
    public Connection getConnection(String user, String password) throws SQLException {
        throw new SQLFeatureNotSupportedException("the tenant's connection provider chooses the user");
    }

    private static void close(EntityManager entities) throws SQLException {
        try {
            entities.close();
        } catch (RuntimeException error) {
            throw new SQLException("cannot release the tenant's connection", error);
        }
    }

    private static SessionImplementor session(EntityManager entities) {
        return (SessionImplementor) entities.getDelegate();
    }
}
