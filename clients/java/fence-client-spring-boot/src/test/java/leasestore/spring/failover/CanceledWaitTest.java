package leasestore.spring.failover;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.DynamicTest.dynamicTest;

import java.io.IOException;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.LongConsumer;
import java.util.stream.Stream;
import javax.sql.DataSource;
import leasestore.client.UnknownOutcomeException;
import leasestore.junit.LeaseStoreExtension;
import leasestore.ledger.Checkout;
import leasestore.ledger.Gateway;
import leasestore.ledger.GatewayReply;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import leasestore.ledger.LedgerTransaction;
import leasestore.ledger.PaymentAttempt;
import leasestore.ledger.Price;
import leasestore.ledger.Spend;
import leasestore.spring.Fixtures;
import leasestore.spring.WithLease;
import leasestore.spring.ledger.SpringTransactions;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.vendor.HibernateJpaVendorAdapter;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.support.TransactionTemplate;

/** Replication stalls, each call is made twice while its waits for the standby are canceled, and then the primary is lost. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
@EnabledIfEnvironmentVariable(named = "LEASE_TEST_PROGRAMS", matches = ".+")
class CanceledWaitTest {
    private static final long OPENING_GOLD = 1_000;

    /** One way to change a player's gold. {@code failures} has the exception of each try, or null for a success. */
    private record Case(String name, long player, long change, LongConsumer call, List<RuntimeException> failures) {
        void attempt() {
            try {
                call.accept(player);
                failures.add(null);
            } catch (RuntimeException error) {
                failures.add(error);
            }
        }
    }

    /** {@code charged} maps each charged attempt to its order. */
    private record Cards(Map<String, String> charged, Runnable onCharge) implements Gateway {
        @Override
        public String name() {
            return "cards";
        }

        @Override
        public Duration keyLifetime() {
            return Duration.ofDays(1);
        }

        @Override
        public GatewayReply charge(PaymentAttempt attempt) {
            charged.put(attempt.attemptId(), attempt.order());
            onCharge.run();
            return status(attempt).orElseThrow();
        }

        @Override
        public Optional<GatewayReply> status(PaymentAttempt attempt) {
            return Optional.ofNullable(charged.get(attempt.attemptId())).map(order -> GatewayReply.approved("charge-" + order, attempt.amount()));
        }
    }

    @EnableAutoConfiguration
    @Import(Visits.class)
    static class Application {}

    static class Visits {
        @WithLease(name = "lock:player-#{#player}", waitUpTo = "1m")
        @Transactional
        public void addQuietly(long player, JdbcTemplate jdbc) {
            jdbc.execute("SET LOCAL client_min_messages = error");
            jdbc.update("INSERT INTO visit VALUES (?)", player);
        }
    }

    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    private static final List<Case> CASES = new ArrayList<>();
    private static final Map<String, String> CHARGES = new ConcurrentHashMap<>();
    private static PostgresPair pair;
    private static Ledger ledger;
    private static ConfigurableApplicationContext application;
    private static Case stalledAtItsRecord;
    private static List<String> chargedBeforeTheFailover;
    /** What the transactional event listeners of all calls have reported. */
    private static final List<TransactionPhase> HEARD = new CopyOnWriteArrayList<>();
    private static List<TransactionPhase> heardBeforeTheFailover;
    /** Replication stalls during the first charge. The commits before it also wait briefly, and must not be canceled. */
    private static volatile boolean stalled;

    @BeforeAll
    static void loseThePrimary() throws IOException, SQLException {
        pair = new PostgresPair();
        DataSource pool = pair.pool(10, "targetServerType=primary");
        ledger = Ledger.create(STORE.client(), pool);
        addRewards(pool);
        addSpring("JDBC", new DataSourceTransactionManager(pool));
        addSpring("JPA", jpa(pool, "DELAYED_ACQUISITION_AND_HOLD"));
        addSpring("JPA that releases its connection", jpa(pool, "DELAYED_ACQUISITION_AND_RELEASE_AFTER_TRANSACTION"));
        addLeasedMethod(pair.pool(2, "targetServerType=primary"));
        addPayments(() -> {
            if (!stalled) {
                pair.run("stall");
                stalled = true;
            }
        });
        CASES.forEach(each -> ledger.grant(Grant.of(each.player, "opening").item("gold", OPENING_GOLD).sourceKey("opening-" + each.player)));

        cancelWaitsDuring(Stream.of(stalledAtItsRecord::attempt));
        cancelWaitsDuring(CASES.stream().map(each -> () -> {
            while (each.failures.size() < 2) {
                each.attempt();
            }
        }));
        heardBeforeTheFailover = List.copyOf(HEARD);
        chargedBeforeTheFailover = List.copyOf(CHARGES.values());
        pair.run("kill");
        pair.run("promote");
    }

    @AfterAll
    static void stop() {
        pair.close();
        application.close();
    }

    @TestFactory
    Stream<DynamicTest> theOutcomeIsUnknownAndARetryAppliesOnce() {
        return CASES.stream().map(each -> dynamicTest(each.name, () -> {
            assertEquals(OPENING_GOLD, pair.gold(each.player));
            each.failures.forEach(failure -> assertTrue(assertInstanceOf(UnknownOutcomeException.class, failure).isRetryable()));
            each.call.accept(each.player);
            each.call.accept(each.player);
            assertEquals(OPENING_GOLD + each.change, pair.gold(each.player));
            assertEquals(CHARGES.size(), CHARGES.values().stream().distinct().count(), "an order was charged twice");
        }));
    }

    @Test
    void noCardIsChargedBeforeItsAttemptIsConfirmed() {
        assertEquals(List.of(Long.toString(stalledAtItsRecord.player)), chargedBeforeTheFailover);
    }

    @Test
    void noListenerHearsOfACommitOrARollback() {
        assertEquals(Set.of(TransactionPhase.AFTER_COMPLETION), Set.copyOf(heardBeforeTheFailover));
    }

    private static void addRewards(DataSource pool) {
        Ledger timed = Ledger.create(STORE.client(), pair.pool(1, "targetServerType=primary&queryTimeout=3&ApplicationName=timed"));
        Ledger serializable = Ledger.withoutStore(pair.pool(1, "targetServerType=primary&options=-c%20default_transaction_isolation=serializable"));
        add("grant", 500, player -> ledger.grant(quest(player)));
        add("grant with queryTimeout", 500, player -> timed.grant(quest(player)));
        add("grant alone", 500, player -> ledger.shareStatements(false).grant(quest(player)));
        add("unfenced grant at another isolation level", 500, player -> serializable.grant(quest(player)));
        add("spend", -100, player -> ledger.spend(Spend.of(player, "shop").cost("gold", 100)));
        add("voidEvent", -OPENING_GOLD, player -> ledger.voidEvent(player, "opening", "refund"));
        add("voidSource", -OPENING_GOLD, player -> ledger.voidSource("opening-" + player, "refund"));
        add("refundPart", -300, player -> ledger.refundPart("opening-" + player, 30, 100, "refund"));
        add("playerTransaction", 500, player -> ledger.playerTransaction(player, tx -> tx.grant(quest(player))));
        add("transaction", 500, player -> ledger.transaction("guild", tx -> tx.grant(quest(player))));
        add("the application's transaction", 500, player -> commitItself(pool, player));
        pair.admin().execute("CREATE TABLE visit (player bigint); GRANT INSERT ON visit TO game");
        add("withoutLease, with no ledger call", 0, player -> ledger.withoutLease(tx -> tx.update("INSERT INTO visit VALUES (?)", player)));
    }

    private static void addSpring(String name, PlatformTransactionManager manager) {
        Ledger bean = Ledger.create(STORE.client(), new SpringTransactions(manager));
        add("playerTransaction on " + name, 500, player -> bean.playerTransaction(player, tx -> Listeners.reportTo(HEARD, tx.grant(quest(player)))));
        add("grant that joins " + name, 500,
            player -> new TransactionTemplate(manager).execute(status -> Listeners.reportTo(HEARD, bean.grant(quest(player)))));
    }

    private static void addLeasedMethod(DataSource pool) {
        application = new SpringApplicationBuilder(Application.class)
            .initializers(context -> context.getBeanFactory().registerSingleton("dataSource", pool))
            .run("--lease-store.addresses=" + STORE.address(), "--lease-store.ledger.schema=ledger");
        add("a leased method that hides warnings", 0, player -> application.getBean(Visits.class).addQuietly(player, new JdbcTemplate(pool)));
    }

    /** An order has the id of its player. */
    private static void addPayments(Runnable onCharge) {
        Checkout checkout = ledger.checkout(new Cards(CHARGES, onCharge), (tx, order) -> Optional.of(new Price("EUR-cent", 499)),
            (tx, attempt) -> tx.grant(quest(Long.parseLong(attempt.order()))));
        LongConsumer pay = player -> checkout.pay(Long.toString(player));
        add("pay, at its attempt", 500, pay);
        stalledAtItsRecord = add("pay, at its record", 500, pay);
    }

    private static Case add(String name, long change, LongConsumer call) {
        var added = new Case(name, CASES.size() + 1, change, call, new ArrayList<>());
        CASES.add(added);
        return added;
    }

    private static Grant quest(long player) {
        return Grant.of(player, "quest").item("gold", 500);
    }

    private static void commitItself(DataSource pool, long player) {
        try (Connection connection = pool.getConnection()) {
            connection.setAutoCommit(false);
            LedgerTransaction tx = ledger.join(connection);
            tx.grant(quest(player));
            tx.commit();
        } catch (SQLException error) {
            throw new AssertionError(error);
        }
    }

    static PlatformTransactionManager jpa(DataSource pool, String connectionHandling) {
        var factory = new LocalContainerEntityManagerFactoryBean();
        factory.setDataSource(pool);
        factory.setPackagesToScan(CanceledWaitTest.class.getPackageName());
        factory.setJpaVendorAdapter(new HibernateJpaVendorAdapter());
        factory.setJpaPropertyMap(Map.of("hibernate.connection.handling_mode", connectionHandling));
        factory.afterPropertiesSet();
        return new JpaTransactionManager(factory.getObject());
    }

    /** Cancels each commit only once, because a second signal could reach the session's next statement. */
    private static void cancelWaitsDuring(Stream<Runnable> calls) throws SQLException {
        var all = CompletableFuture.allOf(calls.map(call -> CompletableFuture.runAsync(call, task -> new Thread(task).start()))
            .toArray(CompletableFuture<?>[]::new));
        Fixtures.await(() -> stalled || all.isDone());
        var canceled = new ArrayList<String>();
        try (Connection connection = pair.admin().getDataSource().getConnection()) {
            var operator = new JdbcTemplate(new SingleConnectionDataSource(connection, true));
            Fixtures.await(() -> {
                canceled.addAll(operator.query("""
                    SELECT backend_xid::text, pg_cancel_backend(pid) FROM pg_stat_activity
                    WHERE wait_event = 'SyncRep' AND application_name <> 'timed' AND backend_xid::text <> ALL (string_to_array(?, ','))""",
                    (row, number) -> row.getString(1), String.join(",", canceled)));
                return all.isDone();
            });
        }
        all.join();
    }
}
