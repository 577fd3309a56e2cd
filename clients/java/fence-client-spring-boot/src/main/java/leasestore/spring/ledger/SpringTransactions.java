package leasestore.spring.ledger;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import javax.sql.DataSource;
import leasestore.ledger.Ledger;
import leasestore.ledger.Transactions;
import leasestore.spring.LeaseCaller;
import leasestore.spring.Leases;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.jdbc.support.JdbcUtils;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.transaction.CannotCreateTransactionException;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/**
 * Runs a {@link Ledger} in the transactions of a Spring transaction manager, so that JdbcClient and JPA take part in them.
 * With several managers, define the bean yourself: {@code Ledger.create(client, new SpringTransactions(manager))}.
 */
public final class SpringTransactions implements Transactions {
    private static final boolean HAS_JPA = Stream.of("org.springframework.orm.jpa.JpaTransactionManager", "jakarta.persistence.EntityManager")
        .allMatch(name -> ClassUtils.isPresent(name, SpringTransactions.class.getClassLoader()));
    /** Since Spring 6.1. */
    private static final boolean HAS_LISTENERS =
        ClassUtils.isPresent("org.springframework.transaction.TransactionExecutionListener", SpringTransactions.class.getClassLoader());
    /** Names the transactions that the ledger begins. They choose their own fences, and a payment's must commit under a lost lease. */
    private static final String OWN_NAME = Ledger.class.getName();

    private final PlatformTransactionManager manager;
    private final DataSource database;
    /** Null without JPA. */
    private final OpenInView view;
    /** Null unless Hibernate chooses connections by tenant. */
    private final TenantConnections tenants;

    /** Takes the JDBC or JPA transaction manager of the ledger's database. */
    public SpringTransactions(PlatformTransactionManager manager) {
        this.manager = manager;
        if (manager instanceof DataSourceTransactionManager jdbc) {
            database = jdbc.getDataSource();
            view = null;
            tenants = null;
        } else if (HAS_JPA && manager instanceof JpaTransactionManager jpa && jpa.getDataSource() != null) {
            database = jpa.getDataSource();
            view = new OpenInView(jpa.getEntityManagerFactory());
            tenants = OpenInView.HAS_HIBERNATE ? TenantConnections.of(jpa.getEntityManagerFactory()) : null;
        } else {
            throw new IllegalArgumentException("the ledger needs a JDBC or JPA transaction manager with a data source, not " + manager
                + "; define a bean with Ledger.create(client, new SpringTransactions(manager))");
        }
        if (HAS_LISTENERS) {
            TransactionProgress.watch(manager, database);
        }
    }

    @Override
    public Owned begin(Consumer<Connection> inspect) {
        if (view == null) {
            return begin(inspect, () -> {});
        }
        var ofRequest = view.idleHolder();
        OwnedTransaction owned = begin(inspect, view.suspend());
        try {
            view.inheritFilters(ofRequest);
            return owned;
        } catch (RuntimeException | Error error) {
            owned.close();
            throw error;
        }
    }

    @Override
    public Owned beginForCall(Consumer<Connection> inspect, boolean mayConnectFirst) {
        Runnable resume = view == null ? () -> {} : view.unbind();
        if (!mayConnectFirst || canInspect() || TransactionSynchronizationManager.hasResource(database) || createsOwnEntityManagers()) {
            return begin(inspect, resume);
        }
        Runnable release;
        try {
            release = view == null ? bindConnection(inspect) : view.bindConnected(inspect);
        } catch (SQLException | RuntimeException error) {
            resume.run();
            throw new CannotCreateTransactionException("cannot get a database connection", error);
        }
        return begin(inspect, () -> {
            release.run();
            resume.run();
        });
    }

    /** That code may select a tenant, and would not run for an EntityManager that is already bound. */
    private boolean createsOwnEntityManagers() {
        return view != null
            && ReflectionUtils.findMethod(manager.getClass(), "createEntityManagerForTransaction").getDeclaringClass() != JpaTransactionManager.class;
    }

    /** Makes the next transaction use a connection that was inspected. Returns the action that releases it. */
    private Runnable bindConnection(Consumer<Connection> inspect) throws SQLException {
        Connection connection = database.getConnection();
        inspect.accept(connection);
        TransactionSynchronizationManager.bindResource(database, new ConnectionHolder(connection));
        return () -> {
            TransactionSynchronizationManager.unbindResource(database);
            JdbcUtils.closeConnection(connection);
        };
    }

    @Override
    public Optional<Class<?>> preparer() {
        return ownBegin().or(() -> HAS_LISTENERS ? TransactionProgress.otherListener(manager) : Optional.empty());
    }

    /** Returns the class of the manager or its JPA dialect, if that is the application's own. */
    private Optional<Class<?>> ownBegin() {
        Stream<Object> beans = view == null ? Stream.of(manager) : Stream.of(manager, ((JpaTransactionManager) manager).getJpaDialect());
        return beans.<Class<?>>map(Object::getClass).filter(type -> !type.getName().startsWith("org.springframework.")).findFirst();
    }

    /**
     * The application's own code may write while it begins, and a single connection is not pooled. Inspecting a lazy
     * connection would open it before the application's listeners have chosen its shard.
     */
    private boolean canInspect() {
        return HAS_LISTENERS && ownBegin().isEmpty() && !(database instanceof SingleConnectionDataSource)
            && !(database instanceof LazyConnectionDataSourceProxy && TransactionProgress.otherListener(manager).isPresent());
    }

    private OwnedTransaction begin(Consumer<Connection> inspect, Runnable resume) {
        Supplier<TransactionStatus> begin = () -> transaction(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        Runnable inspectBound = () -> holder().map(ConnectionHolder::getConnection).ifPresent(inspect);
        try {
            return new OwnedTransaction(canInspect() ? TransactionProgress.beginWith(inspectBound, begin) : begin.get(), resume);
        } catch (RuntimeException | Error error) {
            resume.run();
            throw error;
        }
    }

    @Override
    public boolean isActive() {
        if (!isAnyTransactionOpen()) {
            return false;
        }
        try {
            transaction(TransactionDefinition.PROPAGATION_MANDATORY);
            return true;
        } catch (IllegalTransactionStateException ofAnotherManager) {
            return false;
        }
    }

    @Override
    public Joined join() {
        return new JoinedTransaction();
    }

    @Override
    public Caller caller(boolean allowsEarlierReads) {
        return new LeaseCaller(allowsEarlierReads, true);
    }

    @Override
    public <T> T runCheckout(Supplier<T> call) {
        return LeaseCaller.runCheckout(call);
    }

    @Override
    public boolean acceptsDefaultFence() {
        return isActive() && progress().filter(TransactionProgress::isSuspended).isEmpty() && !TransactionSynchronizationManager.isCurrentTransactionReadOnly()
            && !OWN_NAME.equals(TransactionSynchronizationManager.getCurrentTransactionName());
    }

    @Override
    public void beforeWait() {
        if (view != null) {
            view.release();
        }
    }

    @Override
    public void beforeAutocommit() {
        checkTenant();
        if (view != null) {
            view.disconnect();
        }
    }

    @Override
    public <T> T callGateway(Callable<T> call) throws Exception {
        return view == null ? call.call() : view.withoutKeepingConnection(call);
    }

    @Override
    public DataSource dataSource() {
        return tenants == null ? database : tenants;
    }

    /** Callbacks after a commit still hold the transaction's connection, so enough of them would hold the whole pool. */
    @Override
    public Optional<Connection> idleConnection() throws SQLException {
        if (holder().isEmpty()) {
            return Optional.empty();
        }
        Connection connection = holder().get().getConnection();
        // A JPA provider can return the connection during its commit.
        if (isFinished() && connection.isClosed()) {
            return Optional.empty();
        }
        // A connection that JdbcTemplate has bound does not come from Hibernate, so it has no tenant.
        if (isFinished() || tenants == null && connection.getAutoCommit()) {
            return Optional.of(connection);
        }
        if (isAnyTransactionOpen()) {
            throw new IllegalStateException("another transaction manager has a transaction on the ledger's data source, which this call cannot join; "
                + "define a bean with Ledger.create(client, new SpringTransactions(manager))");
        }
        return Optional.empty();
    }

    @Override
    public boolean canShareStatements() {
        return holder().isEmpty() && tenants == null && !isRouted(database);
    }

    @Override
    public Optional<Duration> timeLeft() {
        return holder().filter(holder -> holder.hasTimeout() && !isFinished()).map(holder -> Duration.ofMillis(holder.getTimeToLiveInMillis()));
    }

    @Override
    public void beforeWallet() {
        if (view != null && isActive()) {
            view.flush();
        }
    }

    @Override
    public boolean savesWholeRows() {
        return view != null && OpenInView.HAS_HIBERNATE;
    }

    @Override
    public void wroteEntries() {
        if (isAnyTransactionOpen()) {
            RollbackAdvisor.recordWrite();
        }
    }

    /** In a transactional event listener, the finished transaction is still bound to the thread, but synchronization is off. */
    private boolean isAnyTransactionOpen() {
        return TransactionSynchronizationManager.isActualTransactionActive() && TransactionSynchronizationManager.isSynchronizationActive() && !isFinished();
    }

    private boolean isFinished() {
        return HAS_LISTENERS && progress().filter(TransactionProgress::isFinished).isPresent();
    }

    /** Empty before Spring 6.1, and in a transaction that is older than this object. */
    private Optional<TransactionProgress> progress() {
        return HAS_LISTENERS ? TransactionProgress.current(database) : Optional.empty();
    }

    private void checkTenant() {
        if (tenants != null) {
            tenants.checkBoundSession();
        }
    }

    private Optional<ConnectionHolder> holder() {
        return Optional.ofNullable((ConnectionHolder) TransactionSynchronizationManager.getResource(database))
            .filter(holder -> holder.getConnectionHandle() != null);
    }

    /** A routing data source usually selects its shard or tenant by a thread-local value. */
    private static boolean isRouted(DataSource source) {
        return source instanceof DelegatingDataSource proxy ? isRouted(proxy.getTargetDataSource()) : source instanceof AbstractRoutingDataSource;
    }

    private TransactionStatus transaction(int propagation) {
        var definition = new DefaultTransactionDefinition(propagation);
        definition.setName(OWN_NAME);
        // Under validateExistingTransaction, only a read-only definition may join a read-only transaction.
        definition.setReadOnly(propagation == TransactionDefinition.PROPAGATION_MANDATORY);
        return manager.getTransaction(definition);
    }

    private Connection boundConnection() {
        if (!TransactionSynchronizationManager.hasResource(database)) {
            throw new IllegalStateException("the JPA provider does not expose the connection of its transaction; set the manager's JpaDialect");
        }
        return DataSourceUtils.getConnection(database);
    }

    private final class OwnedTransaction implements Owned {
        private final TransactionStatus status;
        private final Runnable afterClose;

        OwnedTransaction(TransactionStatus status, Runnable afterClose) {
            this.status = status;
            this.afterClose = afterClose;
        }

        @Override
        public Connection connection() {
            return boundConnection();
        }

        @Override
        public void flush() {
            status.flush();
        }

        @Override
        public boolean isRollbackOnly() {
            return status.isRollbackOnly();
        }

        @Override
        public void restoreAtEnd(Runnable action) {
            if (TransactionSynchronizationManager.isSynchronizationActive()) {
                join().afterCompletion(action);
            } else {
                action.run();
            }
        }

        @Override
        public void commit(boolean despiteLoss) {
            if (despiteLoss) {
                Leases.withoutCommitCheck(() -> {
                    manager.commit(status);
                    return null;
                });
            } else {
                manager.commit(status);
            }
        }

        @Override
        public void commit(boolean despiteLoss, CommitWatch watch) throws SQLException {
            if (TransactionSynchronizationManager.isSynchronizationActive()) {
                join().watchCommit(watch);
                commit(despiteLoss);
            } else {
                Owned.super.commit(despiteLoss, watch);
            }
        }

        @Override
        public void close() {
            try {
                if (!status.isCompleted()) {
                    manager.rollback(status);
                }
            } finally {
                afterClose.run();
            }
        }
    }

    private final class JoinedTransaction implements Joined {
        @Override
        public Connection connection() {
            return boundConnection();
        }

        @Override
        public void setRollbackOnly() {
            TransactionStatus status = transaction(TransactionDefinition.PROPAGATION_MANDATORY);
            status.setRollbackOnly();
            manager.rollback(status);
        }

        @Override
        public void watchCommit(CommitWatch watch) {
            progress().ifPresentOrElse(progress -> progress.watchCommit(watch), () -> {
                var commit = new WatchedCommit();
                commit.add(watch);
                TransactionSynchronizationManager.registerSynchronization(commit);
                synchronizeBeforeCommit(commit::beforeSend);
            });
        }

        @Override
        public void onEnd(Runnable action) {
            progress().ifPresentOrElse(progress -> progress.onEnd(action), () -> {
                synchronizeBeforeCommit(action);
                afterCompletion(action);
            });
        }

        private void synchronizeBeforeCommit(Runnable check) {
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void beforeCommit(boolean readOnly) {
                    check.run();
                }
            });
        }

        @Override
        public void afterCompletion(Runnable action) {
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCompletion(int status) {
                    action.run();
                }
            });
        }

        @Override
        public void translateFailure(UnaryOperator<RuntimeException> translator) {
            FailureTranslation.use(translator);
        }
    }
}
