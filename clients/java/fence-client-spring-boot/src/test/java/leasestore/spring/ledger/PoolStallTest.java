package leasestore.spring.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import java.util.function.Consumer;
import leasestore.client.Lease;
import leasestore.client.LeaseHeldException;
import leasestore.client.LeaseLostException;
import leasestore.junit.LeaseStoreExtension;
import leasestore.ledger.Ledger;
import leasestore.ledger.PendingLease;
import leasestore.spring.Fixtures;
import leasestore.spring.Leases;
import leasestore.spring.WithLease;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.aop.Advisor;
import org.springframework.aop.interceptor.SimpleTraceInterceptor;
import org.springframework.aop.support.NameMatchMethodPointcutAdvisor;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Role;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** A call has its lease and waits for the pool's only connection, whose holder waits for that lease. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class PoolStallTest {
    static class Methods {
        @WithLease(name = "#{#name}", waitUpTo = "60s")
        @Transactional
        public void plain(String name, List<Long> tokens) {
            tokens.add(Leases.current().token());
        }

        @WithLease(name = "#{#name}", waitUpTo = "60s", fenced = false)
        @Transactional
        public void unfenced(String name, List<Long> tokens) {
            tokens.add(Leases.current().token());
        }

        @WithLease(name = "#{#name}", waitUpTo = "60s", fenced = false)
        @Transactional(isolation = Isolation.REPEATABLE_READ)
        public void repeatableRead(String name, List<Long> tokens) {
            tokens.add(Leases.current().token());
        }

        @WithLease(name = "#{#name}", waitUpTo = "60s", fenced = false)
        @Transactional(isolation = Isolation.REPEATABLE_READ)
        public long readGold(String name) {
            return context.getBean(JdbcClient.class).sql("SELECT gold FROM wallet").query(Long.class).single();
        }

        @WithLease(name = "#{#name}", waitUpTo = "60s")
        @Transactional(noRollbackFor = RuntimeException.class)
        public void noRollback(String name, List<Long> tokens) {
            tokens.add(Leases.current().token());
        }

        @WithLease(name = "#{#name}", minHold = "1m")
        @Transactional
        public void withMinHold(String name, List<Long> tokens) {
            tokens.add(Leases.current().token());
        }

        @WithLease(name = "#{#name}", skipIfHeld = true)
        @Transactional
        public void skippable(String name, List<Long> tokens) {
            tokens.add(Leases.current().token());
        }

        @WithLease(name = "#{#name}")
        @Transactional
        public void advised(String name, List<Long> tokens) {
            tokens.add(Leases.current().token());
        }

        @Bean
        @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
        static Advisor betweenLeaseAndTransaction() {
            var advisor = new NameMatchMethodPointcutAdvisor(new SimpleTraceInterceptor());
            advisor.setMappedName("advised");
            advisor.setOrder(0);
            return advisor;
        }
    }

    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    private static final String SCHEMA = "test_" + UUID.randomUUID().toString().replace("-", "");
    private static ConfigurableApplicationContext context;
    private static HikariDataSource pool;
    private static Ledger ledger;
    /** Makes a listener run a query in each new transaction, which takes its snapshot. */
    private static volatile boolean queriesAtBegin;

    /** The token of each run of the work. */
    private final List<Long> tokens = new CopyOnWriteArrayList<>();

    @BeforeAll
    static void start() {
        context = new SpringApplicationBuilder(SpringLedgerContract.Application.class, Methods.class).properties(
            "lease-store.addresses=" + STORE.address(), "lease-store.ledger.schema=" + SCHEMA,
            "spring.datasource.url=" + System.getenv("JDBC_URL") + "&currentSchema=" + SCHEMA,
            "spring.datasource.hikari.maximum-pool-size=1").run();
        pool = context.getBean(HikariDataSource.class);
        ledger = context.getBean(Ledger.class);
        ledger.installSchema();
        ledger.withoutLease(tx -> tx.update("CREATE TABLE wallet AS SELECT 1::bigint AS player, 0::bigint AS gold"));
        context.getBean(ConfigurableTransactionManager.class).addListener(new TransactionExecutionListener() {
            @Override
            public void afterBegin(TransactionExecution transaction, Throwable failure) {
                if (queriesAtBegin) {
                    context.getBean(JdbcClient.class).sql("SELECT set_config('app.tenant', 'north', true)").query(String.class).single();
                }
            }
        });
    }

    @AfterEach
    void resetTransactions() {
        queriesAtBegin = false;
        ledger.withoutLease(tx -> tx.update("RESET default_transaction_isolation"));
    }

    @AfterAll
    static void stop() {
        ledger.withoutLease(tx -> tx.update("DROP SCHEMA " + SCHEMA + " CASCADE"));
        context.close();
    }

    @ParameterizedTest
    @ValueSource(strings = {"transaction", "plain", "inView", "noRollback"})
    void theCallGivesUpItsLeaseAndThenItsConnection(String form) throws SQLException {
        Connection taken = pool.getConnection();
        CompletableFuture<Void> call = startWaiting(form);
        Lease rival = acquireWithConnection(form, Duration.ofSeconds(20));
        taken.close();
        awaitWaiters(0);
        ledger.transaction(rival, tx -> null);
        assertFalse(call.isDone());
        rival.release();
        call.join();
        assertEquals(1, tokens.size());
        assertTrue(tokens.get(0) > rival.token());
        STORE.client().lease(form).acquire().release();
    }

    @ParameterizedTest
    @ValueSource(strings = {"withMinHold", "skippable", "advised"})
    void aLeaseThatCannotBeAcquiredAgainIsKept(String form) throws SQLException {
        Connection taken = pool.getConnection();
        CompletableFuture<Void> call = startWaiting(form);
        assertThrows(LeaseHeldException.class, () -> acquireWithConnection(form, Duration.ofMillis(300)));
        taken.close();
        call.join();
        assertEquals(1, tokens.size());
    }

    @Test
    void aRequestWithEntitiesKeepsThemAndGivesUpItsLease() throws SQLException {
        var taken = new CompletableFuture<Connection>();
        CompletableFuture<Void> call = startWithEntities(taken, methods -> methods.plain("request", tokens));
        Connection connection = taken.join();
        long rivalToken;
        try (connection; Lease rival = acquireWithConnection("request", Duration.ofSeconds(20))) {
            rivalToken = rival.token();
        }
        call.join();
        assertEquals(1, tokens.size());
        assertTrue(tokens.get(0) > rivalToken);
    }

    @Test
    void aRequestWithEntitiesAndASnapshotKeepsItsLease() throws SQLException {
        var taken = new CompletableFuture<Connection>();
        CompletableFuture<Void> call = startWithEntities(taken, methods -> methods.repeatableRead("request", tokens));
        Connection connection = taken.join();
        try (connection) {
            assertThrows(LeaseHeldException.class, () -> acquireWithConnection("request", Duration.ofMillis(300)));
        }
        call.join();
        assertEquals(1, tokens.size());
    }

    @Test
    void aRequestWithEntitiesDoesNotRunOnASnapshotThatOnlyTheSessionAsksFor() throws SQLException {
        queriesAtBegin = true;
        CompletableFuture<Void> call = giveUpTheLeaseInARepeatableReadSession();
        assertInstanceOf(LeaseLostException.class, assertThrows(CompletionException.class, call::join).getCause());
        assertEquals(List.of(), tokens);
    }

    @Test
    void aRequestWithEntitiesRunsInThatSessionIfItHasNoSnapshotYet() throws SQLException {
        giveUpTheLeaseInARepeatableReadSession().join();
        assertEquals(1, tokens.size());
    }

    @ParameterizedTest
    @ValueSource(strings = {"transaction", "plain", "inView", "repeatableRead"})
    void aCallThatHasRestartedTwiceUsesItsNextTurnInThePool(String form) throws Exception {
        Connection taken = pool.getConnection();
        CompletableFuture<Void> call = startWaiting(form);
        taken = restart(form, restart(form, taken));
        acquireWithConnection(form, Duration.ofSeconds(20)).release();
        var next = new FutureTask<Connection>(pool::getConnection);
        new Thread(next).start();
        awaitWaiters(2);
        taken.close();
        Connection ofNext = next.get();
        try (ofNext) {
            assertEquals(1, tokens.size());
        }
        call.join();
    }

    @Test
    void aCallThatWaitsWithItsConnectionSeesTheLastHoldersCommit() throws SQLException {
        Connection taken = pool.getConnection();
        var gold = CompletableFuture.supplyAsync(() -> context.getBean(Methods.class).readGold("gold"), task -> new Thread(task).start());
        awaitWaiters(1);
        taken = restart("gold", restart("gold", taken));
        Lease rival = acquireWithConnection("gold", Duration.ofSeconds(20));
        try (rival; Connection other = DriverManager.getConnection(pool.getJdbcUrl()); var statement = other.createStatement()) {
            taken.close();
            awaitWaiters(0);
            Fixtures.await(() -> pool.getHikariPoolMXBean().getActiveConnections() == 1);
            statement.execute("UPDATE wallet SET gold = 500");
        }
        assertEquals(500, gold.join());
    }

    @Test
    void aCallWithASnapshotKeepsItsLeaseInstead() throws SQLException {
        queriesAtBegin = true;
        String form = "repeatableRead";
        Connection taken = pool.getConnection();
        CompletableFuture<Void> call = startWaiting(form);
        taken = restart(form, restart(form, restart(form, taken)));
        assertThrows(LeaseHeldException.class, () -> acquireWithConnection(form, Duration.ofMillis(300)));
        assertEquals(List.of(), tokens);
        taken.close();
        call.join();
        assertEquals(1, tokens.size());
    }

    /** Makes the call give up its lease and its turn in the pool. Returns the connection, for which the call is waiting again. */
    private static Connection restart(String name, Connection taken) throws SQLException {
        Lease rival = acquireWithConnection(name, Duration.ofSeconds(20));
        taken.close();
        awaitWaiters(0);
        Connection again = pool.getConnection();
        rival.release();
        awaitWaiters(1);
        return again;
    }

    private CompletableFuture<Void> giveUpTheLeaseInARepeatableReadSession() throws SQLException {
        var taken = new CompletableFuture<Connection>();
        CompletableFuture<Void> call = startWithEntities(taken, methods -> methods.unfenced("request", tokens));
        try (Connection connection = taken.join(); var statement = connection.createStatement()) {
            statement.execute("SET default_transaction_isolation = 'repeatable read'");
            acquireWithConnection("request", Duration.ofSeconds(20)).release();
        }
        return call;
    }

    /** Starts a request that has an entity but no connection. Its method waits for the pool's connection, which {@code taken} gets. */
    private static CompletableFuture<Void> startWithEntities(CompletableFuture<Connection> taken, Consumer<Methods> method) throws SQLException {
        var hasRead = new CompletableFuture<Void>();
        var call = CompletableFuture.runAsync(() -> inView(entities -> {
            Wallet wallet = entities.find(Wallet.class, 1L);
            // This returns the request's connection.
            ledger.get(1, "quest-1");
            hasRead.complete(null);
            taken.join();
            method.accept(context.getBean(Methods.class));
            assertTrue(entities.contains(wallet));
        }), task -> new Thread(task).start());
        CompletableFuture.anyOf(hasRead, call).join();
        taken.complete(pool.getConnection());
        awaitWaiters(1);
        return call;
    }

    private static void awaitWaiters(int count) {
        Fixtures.await(() -> pool.getHikariPoolMXBean().getThreadsAwaitingConnection() == count);
    }

    /** Binds an EntityManager to the thread, as open-in-view does. */
    private static void inView(Consumer<EntityManager> request) {
        var factory = context.getBean(EntityManagerFactory.class);
        try (EntityManager entities = factory.createEntityManager()) {
            TransactionSynchronizationManager.bindResource(factory, new EntityManagerHolder(entities));
            request.accept(entities);
        } finally {
            TransactionSynchronizationManager.unbindResource(factory);
        }
    }

    private static Lease acquireWithConnection(String name, Duration wait) {
        return PendingLease.acquireWithConnection(STORE.client().lease(name).waitUpTo(wait)::acquire);
    }

    /** The lease has the name of the form. */
    private CompletableFuture<Void> startWaiting(String form) {
        Methods methods = context.getBean(Methods.class);
        var call = CompletableFuture.runAsync(() -> {
            switch (form) {
                case "plain" -> methods.plain(form, tokens);
                case "repeatableRead" -> methods.repeatableRead(form, tokens);
                case "inView" -> inView(entities -> methods.plain(form, tokens));
                case "noRollback" -> methods.noRollback(form, tokens);
                case "withMinHold" -> methods.withMinHold(form, tokens);
                case "skippable" -> methods.skippable(form, tokens);
                case "advised" -> methods.advised(form, tokens);
                default -> ledger.transaction(form, tx -> tokens.add(tx.lease().token()));
            }
        }, task -> new Thread(task).start());
        awaitWaiters(1);
        return call;
    }
}
