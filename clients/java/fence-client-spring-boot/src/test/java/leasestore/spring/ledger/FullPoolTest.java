package leasestore.spring.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.zaxxer.hikari.HikariDataSource;
import com.zaxxer.hikari.HikariPoolMXBean;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import leasestore.client.Lease;
import leasestore.client.LeaseListener;
import leasestore.junit.LeaseStoreExtension;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import leasestore.ledger.Spend;
import leasestore.spring.Fixtures;
import leasestore.spring.WithLease;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The callers of one lease give it up, because other calls fill HikariCP's default pool. Each transaction first selects its tenant. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class FullPoolTest {
    static class Methods {
        @WithLease(name = "coupon", waitUpTo = "60s", fenced = false)
        @Transactional(isolation = Isolation.REPEATABLE_READ)
        public void repeatableRead(Runnable work) {
            work.run();
        }

        @WithLease(name = "coupon", waitUpTo = "60s")
        @Transactional
        public void readCommitted(Runnable work) {
            work.run();
        }

        @WithLease(name = "lock:player-#{#player}", waitUpTo = "60s")
        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void apart(long player, Runnable work) {
            work.run();
        }

        @Transactional
        public void within(Runnable work) {
            work.run();
        }

        @Transactional
        public void waitWithConnection(Ledger ledger) {
            ledger.allowEarlierReads().transaction("busy", tx -> null);
        }
    }

    static class LateAcquires implements LeaseListener {
        final AtomicInteger count = new AtomicInteger();

        @Override
        public void onAcquire(List<String> names, Outcome outcome, Duration waited) {
            if (names.contains("coupon") && TransactionSynchronizationManager.isActualTransactionActive()) {
                count.incrementAndGet();
            }
        }
    }

    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    private static final String SCHEMA = "test_" + UUID.randomUUID().toString().replace("-", "");
    private static ConfigurableApplicationContext context;
    private static HikariDataSource pool;
    private static JdbcClient jdbc;
    private static Ledger ledger;
    private static Methods methods;

    @BeforeAll
    static void start() {
        context = new SpringApplicationBuilder(SpringLedgerContract.Application.class, Methods.class, LateAcquires.class).properties(
            "lease-store.addresses=" + STORE.address(), "lease-store.ledger.schema=" + SCHEMA,
            "spring.datasource.url=" + System.getenv("JDBC_URL") + "&currentSchema=" + SCHEMA).run();
        pool = context.getBean(HikariDataSource.class);
        jdbc = context.getBean(JdbcClient.class);
        ledger = context.getBean(Ledger.class);
        methods = context.getBean(Methods.class);
        ledger.installSchema();
        ledger.keepBalances();
        jdbc.sql("CREATE TABLE winner (id serial)").update();
        context.getBean(ConfigurableTransactionManager.class).addListener(new TransactionExecutionListener() {
            @Override
            public void afterBegin(TransactionExecution transaction, Throwable failure) {
                jdbc.sql("SELECT set_config('app.tenant', 'north', true)").query(String.class).single();
            }
        });
    }

    @AfterAll
    static void stop() {
        jdbc.sql("DROP SCHEMA " + SCHEMA + " CASCADE").update();
        context.close();
    }

    @Test
    void oneOfSixPlayersWinsTheCouponAtRepeatableRead() throws SQLException {
        callOnAFullPool(6, () -> methods.repeatableRead(() -> {
            if (winners() == 0) {
                jdbc.sql("INSERT INTO winner DEFAULT VALUES").update();
                Fixtures.await(() -> connections().getThreadsAwaitingConnection() == 0);
            }
        }));
        assertEquals(1, winners());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void theQueueOfALeaseStaysOutOfThePool(boolean annotated) throws SQLException {
        AtomicInteger lateAcquires = context.getBean(LateAcquires.class).count;
        lateAcquires.set(0);
        var runs = new AtomicInteger();
        Runnable work = () -> {
            Fixtures.await(() -> connections().getActiveConnections() == 1);
            runs.incrementAndGet();
        };
        callOnAFullPool(100, annotated ? () -> methods.readCommitted(work) : () -> ledger.transaction("coupon", tx -> {
            work.run();
            return null;
        }));
        assertEquals(100, runs.get());
        assertEquals(0, lateAcquires.get(), "calls that waited for the lease with a connection");
    }

    @Test
    void aNewTransactionAfterACommitFailsNoQueuedPurchase() {
        long player = 7;
        ledger.grant(Grant.of(player, "start").item("gold", 1_200));
        var calls = new ArrayList<CompletableFuture<Void>>();
        // A grant returns before its lease is released.
        try (Lease busy = STORE.client().lease(Ledger.playerLease(player)).waitUpTo(Duration.ofSeconds(60)).acquire()) {
            var listener = new CompletableFuture<Thread>();
            calls.add(inBackground(() -> methods.within(() -> afterCompletion(() -> {
                listener.complete(Thread.currentThread());
                methods.apart(player, () -> ledger.grant(Grant.of(player, "bonus").item("gold", 500)));
            }))));
            Fixtures.await(() -> isAcquiring(listener.join()));
            for (int order = 0; order < 12; order++) {
                Spend purchase = Spend.of(player, "shop:" + order).cost("gold", 100);
                calls.add(inBackground(() -> methods.within(() -> ledger.spend(purchase))));
            }
            Fixtures.await(() -> connections().getActiveConnections() == 10 && connections().getThreadsAwaitingConnection() == 3);
            busy.release();
        }
        calls.forEach(CompletableFuture::join);
        assertEquals(Map.of("gold", 500L), ledger.balances(player));
    }

    /** This is when a transactional event listener runs. */
    private static void afterCompletion(Runnable listener) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCompletion(int status) {
                listener.run();
            }
        });
    }

    private static boolean isAcquiring(Thread thread) {
        return Stream.of(thread.getStackTrace()).anyMatch(frame -> frame.getClassName().equals("leasestore.client.Acquisition"));
    }

    /** Keeps the pool full until every caller has had the lease, and waits for a connection. */
    private static void callOnAFullPool(int callers, Runnable call) throws SQLException {
        var taken = new ArrayList<Connection>();
        try (Lease busy = STORE.client().lease("busy").acquire()) {
            while (taken.size() < pool.getMaximumPoolSize() - 1) {
                taken.add(pool.getConnection());
            }
            var waiter = inBackground(() -> methods.waitWithConnection(ledger));
            Fixtures.await(() -> connections().getActiveConnections() == pool.getMaximumPoolSize());
            var calls = Stream.generate(() -> inBackground(call)).limit(callers).toList();
            Fixtures.await(() -> connections().getThreadsAwaitingConnection() == callers);
            busy.release();
            waiter.join();
            close(taken);
            calls.forEach(CompletableFuture::join);
        } finally {
            close(taken);
        }
    }

    private static void close(List<Connection> connections) throws SQLException {
        for (Connection connection : connections) {
            connection.close();
        }
    }

    private static int winners() {
        return jdbc.sql("SELECT count(*) FROM winner").query(Integer.class).single();
    }

    private static HikariPoolMXBean connections() {
        return pool.getHikariPoolMXBean();
    }

    private static CompletableFuture<Void> inBackground(Runnable call) {
        return CompletableFuture.runAsync(call, task -> new Thread(task).start());
    }
}
