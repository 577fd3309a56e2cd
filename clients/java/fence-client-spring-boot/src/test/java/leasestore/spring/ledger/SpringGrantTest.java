package leasestore.spring.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Timer;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.net.SocketTimeoutException;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Phaser;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.LongSupplier;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import javax.sql.DataSource;
import leasestore.client.Lease;
import leasestore.client.TestStore;
import leasestore.junit.LeaseStoreExtension;
import leasestore.ledger.Grant;
import leasestore.ledger.GrantResult;
import leasestore.ledger.InsufficientBalanceException;
import leasestore.ledger.Ledger;
import leasestore.ledger.LedgerException;
import leasestore.ledger.LedgerWork;
import leasestore.ledger.NotGrantedException;
import leasestore.ledger.RolledBackException;
import leasestore.ledger.Spend;
import leasestore.ledger.WalletRejectedException;
import leasestore.spring.Fixtures;
import leasestore.spring.Leases;
import leasestore.spring.WithLease;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.PayloadApplicationEvent;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalApplicationListener;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** Grants in a JPA application whose pool has two connections, with autocommit off. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
class SpringGrantTest {
    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    static class Background {
        @WithLease(name = "#{#name}", allowEarlierReads = true)
        public CompletableFuture<Void> start(String name, CompletableFuture<Void> work) {
            return work;
        }
    }

    private final String schema = "test_" + UUID.randomUUID().toString().replace("-", "");
    private ConfigurableApplicationContext context;
    private Ledger ledger;
    private TransactionTemplate template;
    private EntityManager entities;
    private long player;

    @BeforeAll
    void start() {
        context = application().sources(Background.class).run();
        ledger = context.getBean(Ledger.class);
        template = context.getBean(TransactionTemplate.class);
        entities = SharedEntityManagerCreator.createSharedEntityManager(context.getBean(EntityManagerFactory.class));
        ledger.installSchema();
        ledger.withoutLease(tx -> tx.connection().createStatement().execute("""
            CREATE TABLE wallet AS SELECT generate_series(1, 100)::bigint AS player, 1000::bigint AS gold;
            CREATE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql AS $$
                UPDATE wallet SET gold = gold + entry.amount WHERE player = entry.player_id::bigint RETURNING gold $$;
            SELECT ledger_set_wallet('credit', spends => true, guarded => false)"""));
    }

    @BeforeEach
    void useANewPlayer() {
        player++;
    }

    @AfterAll
    void stop() {
        ledger.withoutLease(tx -> tx.update("DROP SCHEMA " + schema + " CASCADE"));
        context.close();
    }

    @Test
    void callsJoinTheOpenTransaction() {
        grant("quest-1");
        template.executeWithoutResult(status -> {
            assertTrue(grant("quest-2").fenced());
            assertEquals(1, ledger.voidEvent(player, "quest-1", "refund").reversals());
            assertTrue(ledger.get(player, "quest-2").isPresent());
            assertTrue(STORE.client().lease(Ledger.playerLease(player)).tryAcquire().isEmpty());
            status.setRollbackOnly();
        });
        assertEquals(Map.of("gold", 2_000L), grant("quest-2").balances());
    }

    @Test
    void aFailureThatAListenerCatchesBeforeTheCommitIsReported() {
        JdbcTemplate jdbc = context.getBean(JdbcTemplate.class);
        var listener = TransactionalApplicationListener.<String>forPayload(TransactionPhase.BEFORE_COMMIT,
            sql -> assertThrows(DataAccessException.class, () -> jdbc.execute(sql)));
        assertThrows(RolledBackException.class, () -> ledger.playerTransaction(player, tx -> {
            listener.onApplicationEvent(new PayloadApplicationEvent<>(this, "SELECT 1 / 0"));
            return tx.grant(Grant.of(player, "quest-1").item("gold", 500));
        }));
        assertEquals(1_000, gold());
    }

    @Test
    void theLeaseOfAnUnfinishedFutureIsNotReused() {
        var work = new CompletableFuture<Void>();
        template.executeWithoutResult(status -> {
            context.getBean(Background.class).start(Ledger.playerLease(player), work);
            List<Executable> calls = List.of(() -> ledger.playerTransaction(player, tx -> grant("quest-1")), () -> grant("quest-1"));
            calls.forEach(call -> Fixtures.assertContains("future has not completed", assertThrows(IllegalStateException.class, call).getMessage()));
            work.complete(null);
            assertTrue(ledger.allowEarlierReads().playerTransaction(player, tx -> grant("quest-1")).applied());
        });
        assertEquals(1_500, gold());
    }

    @Test
    void anEntitysChangeIsFlushedBeforeTheWalletFunction() {
        String key = "store:" + player;
        template.executeWithoutResult(status -> {
            entities.find(Wallet.class, player).gold -= 100;
            assertThrows(NotGrantedException.class, () -> ledger.refundPart(key, 30, 100, "refund"));
            ledger.grant(Grant.of(player, "pack-1").item("gold", 500).sourceKey(key));
            ledger.refundPart(key, 30, 100, "refund");
        });
        assertEquals(1_250, gold());
    }

    @ParameterizedTest
    @ValueSource(strings = {"lease name", "playerTransaction", "lockPlayer"})
    void aRefundWaitsForThePlayersTransaction(String form) {
        ledger.grant(Grant.of(player, "pack-1").item("gold", 500).sourceKey("store:" + player));
        LedgerWork<CompletableFuture<Void>, RuntimeException> work = tx -> {
            Wallet wallet = entities.find(Wallet.class, player);
            var refund = inBackground(() -> ledger.voidSource("store:" + player, "refund"));
            String waiters = "SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))";
            Fixtures.await(() -> refund.isDone() || !tx.query(waiters, row -> null).isEmpty());
            wallet.gold -= 100;
            return refund;
        };
        var refund = new AtomicReference<CompletableFuture<Void>>();
        context.getBean(SpringLedgerContract.Annotated.class).inTransaction(() -> refund.set(switch (form) {
            case "lease name" -> ledger.allowEarlierReads().transaction(Ledger.playerLease(player), work);
            case "playerTransaction" -> ledger.playerTransaction(player, "wallet", work);
            default -> {
                ledger.fence(Leases.current()).lockPlayer(player);
                yield ledger.withoutLease(work);
            }
        }));
        refund.get().join();
        assertEquals(900, gold());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aTransactionThatLockedItsPlayerDoesNotWaitForAGrantThatItBlocks(boolean fenced) {
        var rival = new AtomicReference<CompletableFuture<Void>>();
        context.getBean(SpringLedgerContract.Annotated.class).inTransaction(() -> {
            if (fenced) {
                ledger.fence(Leases.current()).lockPlayer(player);
            } else {
                ledger.withoutLease(tx -> {
                    tx.lockPlayer(player);
                    return null;
                });
            }
            rival.set(inBackground(() -> grant("quest-1")));
            String waiters = "SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))";
            Fixtures.await(() -> !context.getBean(JdbcTemplate.class).queryForList(waiters).isEmpty());
            assertEquals(fenced, ledger.spend(Spend.of(player, "shop:1").cost("gold", 100)).fenced());
        });
        rival.get().join();
        assertEquals(1_400, gold());
        assertTrue(template.execute(status -> grant("quest-2")).fenced());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void onePlayersCallsInsideAndOutsideTransactionsAllFinish(boolean share) {
        Ledger tested = ledger.shareStatements(share);
        var start = new Phaser(60);
        IntStream.range(0, 60).mapToObj(n -> inBackground(() -> {
            Spend spend = Spend.of(player, "shop:" + n).cost("gold", 10);
            start.arriveAndAwaitAdvance();
            assertTrue((n % 2 == 0 ? tested.spend(spend) : template.execute(status -> tested.spend(spend))).fenced());
        })).toList().forEach(CompletableFuture::join);
        assertEquals(400, gold());
        // The lease was released.
        ledger.playerTransaction(player, tx -> null);
    }

    /** A transaction waits only 5 s for its lease, which a long queue would outlast. */
    @Test
    void aTransactionGoesAheadOfItsPlayersQueuedGrants() {
        var meters = context.getBean(MeterRegistry.class);
        LongSupplier refusals = () -> meters.find("lease.client.acquire").tag("outcome", "held").timers().stream().mapToLong(Timer::count).sum();
        long earlier = refusals.getAsLong();
        Lease holder = STORE.client().lease(Ledger.playerLease(player)).acquire();
        var grants = IntStream.range(0, 100).mapToObj(n -> inBackground(() -> grant("quest-" + n))).toList();
        Fixtures.await(() -> refusals.getAsLong() == earlier + 100);
        var buyer = new AtomicReference<Thread>();
        var purchase = inBackground(() -> template.executeWithoutResult(status -> {
            buyer.set(Thread.currentThread());
            long gold = ledger.spend(Spend.of(player, "shop:1").cost("gold", 100)).balances().get("gold");
            assertTrue(gold < 50_900, "the purchase came last");
        }));
        Fixtures.await(() -> buyer.get() != null && buyer.get().getState() == Thread.State.TIMED_WAITING);
        holder.release();
        purchase.join();
        grants.forEach(CompletableFuture::join);
        assertEquals(50_900, gold());
    }

    @Test
    void aTransactionContinuesAfterARefusedSpend() {
        Spend castle = Spend.of(player, "shop:1").cost("gold", 9_000);
        template.executeWithoutResult(status -> {
            grant("quest-1");
            assertThrows(InsufficientBalanceException.class, () -> ledger.spend(castle));
            ledger.allowEarlierReads().playerTransaction(player, tx -> assertThrows(InsufficientBalanceException.class, () -> tx.spend(castle)));
            ledger.spend(Spend.of(player, "shop:2").cost("gold", 100));
        });
        template.executeWithoutResult(status -> {
            assertThrows(InsufficientBalanceException.class, () -> ledger.allowEarlierReads().playerTransaction(player, tx -> tx.spend(castle)));
            assertTrue(status.isRollbackOnly(), "work that fails halfway must not commit");
            status.setRollbackOnly();
        });
        assertEquals(1_400, gold());
    }

    @Test
    void aConnectionThatBecameReadOnlyIsDiscarded() throws SQLException {
        var pool = context.getBean(DataSource.class);
        try (var first = pool.getConnection(); var second = pool.getConnection()) {
            for (var connection : List.of(first, second)) {
                connection.createStatement().execute("SET default_transaction_read_only = on");
                connection.commit();
            }
        }
        // Both connections must fail once, so each transaction keeps its own until the other has begun.
        var both = new Phaser(2);
        Stream.of(player, 99L).map(id -> inBackground(() -> assertThrows(RuntimeException.class, () -> template.executeWithoutResult(status -> {
            ledger.get(id, "quest-1");
            both.arriveAndAwaitAdvance();
            ledger.grant(Grant.of(id, "quest-1").item("gold", 500));
        })))).toList().forEach(CompletableFuture::join);
        template.execute(status -> grant("quest-1"));
        assertEquals(1_500, gold());
    }

    @Test
    void aJoinedCallOnASilentConnectionEndsAndReleasesItsLease() {
        try (var other = application().properties("lease-store.ledger.call-timeout=4s",
            "spring.datasource.hikari.data-source-properties.socketFactory=" + MutedSockets.class.getName()).run()) {
            var transactions = other.getBean(TransactionTemplate.class);
            Ledger silent = other.getBean(Ledger.class);
            Grant grant = Grant.of(player, "quest-1").item("gold", 500);
            // Spring's failed rollback replaces whatever the work throws.
            var error = new AtomicReference<RuntimeException>();
            assertThrows(RuntimeException.class, () -> transactions.executeWithoutResult(status -> {
                silent.get(player, "quest-1");
                MutedSockets.during(() -> error.set(assertThrows(RuntimeException.class, () -> silent.grant(grant))));
            }));
            assertEquals(SocketTimeoutException.class, NestedExceptionUtils.getMostSpecificCause(error.get()).getClass());
            assertTrue(grant("quest-1").applied());
            assertEquals(1_500, gold());
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void transactionsThatHoldTheWholePoolCanGrant(boolean afterCommit) {
        var both = new Phaser(2);
        Stream.of("quest-1", "quest-2").map(event -> inBackground(() -> template.executeWithoutResult(status -> {
            both.arriveAndAwaitAdvance();
            if (!afterCommit) {
                grant(event);
            }
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCommit() {
                    assertEquals(afterCommit, grant(event).applied());
                }
            });
        }))).toList().forEach(CompletableFuture::join);
        assertEquals(2_000, gold());
    }

    @ParameterizedTest
    @ValueSource(ints = {TransactionDefinition.PROPAGATION_REQUIRES_NEW, TransactionDefinition.PROPAGATION_NOT_SUPPORTED})
    void aCallDoesNotWaitForItsOwnSuspendedTransaction(int propagation) {
        var apart = new TransactionTemplate(template.getTransactionManager(), new DefaultTransactionDefinition(propagation));
        var error = assertThrows(IllegalStateException.class,
            () -> ledger.transaction(Ledger.playerLease(player), tx -> apart.execute(status -> grant("quest-1"))));
        Fixtures.assertContains("wait for itself", error.getMessage());
    }

    @Test
    void aTransactionThatCannotBeJoinedIsRefused() {
        var foreign = new TransactionTemplate(new DataSourceTransactionManager(context.getBean(DataSource.class)));
        assertThrows(IllegalStateException.class, () -> foreign.execute(status -> grant("quest-1")));
        var strict = new TransactionTemplate(template.getTransactionManager());
        strict.setIsolationLevel(TransactionDefinition.ISOLATION_SERIALIZABLE);
        Fixtures.assertContains("READ COMMITTED", assertThrows(LedgerException.class, () -> strict.execute(status -> grant("quest-1"))).getMessage());
    }

    @ParameterizedTest
    @CsvSource({"BEFORE_COMMIT, AFTER_COMMIT", "BEFORE_COMMIT, AFTER_COMPLETION", "BEFORE_COMMIT, BEFORE_COMMIT", "AFTER_COMMIT, AFTER_COMPLETION"})
    void listenersOfOneTransactionCanPayOnePlayer(TransactionPhase first, TransactionPhase second) {
        template.executeWithoutResult(status -> {
            listen(first, () -> makeEveryCall("first"));
            listen(second, () -> makeEveryCall("second"));
        });
        assertEquals(2_000, gold());
    }

    @Test
    void everyCallbackOfASynchronizationCanPay() {
        ledger.withoutLease(tx -> {
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void beforeCommit(boolean readOnly) {
                    makeEveryCall("first");
                }

                @Override
                public void beforeCompletion() {
                    makeEveryCall("second");
                }

                @Override
                public void afterCommit() {
                    makeEveryCall("third");
                }

                @Override
                public void afterCompletion(int status) {
                    ledger.withoutLease(apart -> grant("fourth"));
                }
            });
            return null;
        });
        assertEquals(3_000, gold());
    }

    @Test
    void aListenerCanPayAfterARollback() {
        template.executeWithoutResult(status -> {
            listen(TransactionPhase.AFTER_ROLLBACK, () -> makeEveryCall("apology"));
            grant("quest-1");
            status.setRollbackOnly();
        });
        assertEquals(1_500, gold());
    }

    /** The driver reports the commit of a failed transaction as a success. */
    @Test
    void anErrorThatAListenerSwallowsFailsTheCommit() {
        var jdbc = context.getBean(JdbcTemplate.class);
        assertThrows(RolledBackException.class, () -> template.executeWithoutResult(status -> listen(TransactionPhase.BEFORE_COMMIT, () -> {
            grant("quest-1");
            assertThrows(DataAccessException.class, () -> jdbc.execute("SELECT 1 / 0"));
        })));
        assertEquals(1_000, gold());
    }

    @ParameterizedTest
    @ValueSource(strings = {"lease-store.client.enabled=false", "lease-store.ledger.when-store-unavailable=grant-unfenced"})
    void unfencedGrantsAreConfiguredAndMeasured(String property) {
        TestStore stopped = TestStore.start();
        stopped.close();
        try (var other = application().properties(property, "lease-store.addresses=" + stopped.address(), "lease-store.operation-timeout=100ms").run()) {
            Ledger unfenced = other.getBean(Ledger.class);
            Grant grant = Grant.of(player, "quest-1").item("gold", 500);
            unfenced.grant(grant);
            unfenced.grant(grant);
            assertThrows(WalletRejectedException.class, () -> unfenced.grant(Grant.of(999, "quest-1").item("gold", 1)));
            MeterRegistry meters = other.getBean(MeterRegistry.class);
            for (String outcome : List.of("applied", "replayed", "rejected")) {
                assertEquals(1, meters.get("ledger.client.calls").tags("operation", "grant", "outcome", outcome).timer().count());
            }
            assertEquals(1, meters.get("ledger.client.unfenced").counter().count());
            assertEquals(0, meters.get("ledger.client.takeovers").counter().count());
        }
    }

    private SpringApplicationBuilder application() {
        return new SpringApplicationBuilder(SpringLedgerContract.Application.class, SimpleMeterRegistry.class).properties(
            "lease-store.addresses=" + STORE.address(), "lease-store.ledger.schema=" + schema,
            "spring.datasource.url=" + System.getenv("JDBC_URL") + "&currentSchema=" + schema,
            "spring.datasource.hikari.maximum-pool-size=2", "spring.datasource.hikari.auto-commit=false");
    }

    private GrantResult grant(String event) {
        return ledger.grant(Grant.of(player, event).item("gold", 500));
    }

    /** Adds 500 gold in all. */
    private void makeEveryCall(String event) {
        ledger.grant(Grant.of(player, event + "-pack").item("gold", 7).sourceKey(event + ":" + player));
        ledger.refundPart(event + ":" + player, 1, 2, "refund");
        ledger.voidSource(event + ":" + player, "refund");
        ledger.spend(Spend.of(player, event + "-sale").cost("gold", 30));
        ledger.voidEvent(player, event + "-sale", "mistake");
        assertTrue(ledger.get(player, event + "-pack").isPresent());
        grant(event);
    }

    private void listen(TransactionPhase phase, Runnable listener) {
        TransactionalApplicationListener.forPayload(phase, Runnable::run).onApplicationEvent(new PayloadApplicationEvent<>(this, listener));
    }

    private long gold() {
        return template.execute(status -> entities.find(Wallet.class, player).gold);
    }

    private static CompletableFuture<Void> inBackground(Runnable call) {
        return CompletableFuture.runAsync(call, task -> new Thread(task).start());
    }
}
