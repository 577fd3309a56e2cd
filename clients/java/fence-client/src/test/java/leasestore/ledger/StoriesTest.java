package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import java.util.stream.Stream;
import leasestore.client.UnknownOutcomeException;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Named;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.PropertyNamingStrategies;
import tools.jackson.databind.json.JsonMapper;

/** Runs the stories that the Rust and Node.js clients also pass. Rust's stories.rs describes their format. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class StoriesTest extends LedgerFixture {
    record Stories(String tables, String newOrder, InnerWrites innerWrites, List<IdleLimit> idleLimits, List<HungTransaction> hungTransactions,
                   List<StuckGateway> stuckGateways) {}

    record InnerWrites(List<String> places, Map<String, Long> goldAfter) {}

    record IdleLimit(String session, Long timeoutMs, String transaction) {}

    record HungTransaction(String name, long timeoutMs, String sql, boolean mayHaveApplied) {}

    record StuckGateway(String name, List<Step> steps, long gold, boolean isStale) {}

    record Step(String step, String sql, String lookUp, String expect) {}

    /** Its charge replies only when it is told to. */
    private record Stuck(Duration replyTimeout, CountDownLatch charging, CountDownLatch reply, AtomicReference<String> lookUp) implements Gateway {
        @Override
        public String name() {
            return "stuck";
        }

        @Override
        public Duration keyLifetime() {
            return Duration.ofDays(1);
        }

        @Override
        public Optional<Duration> lookupLag() {
            return Optional.of(Duration.ofMinutes(1));
        }

        @Override
        public GatewayReply charge(PaymentAttempt attempt) throws InterruptedException {
            charging.countDown();
            reply.await();
            return GatewayReply.approved(attempt.attemptId(), attempt.amount());
        }

        @Override
        public Optional<GatewayReply> status(PaymentAttempt attempt) throws InterruptedException {
            if ("hangs".equals(lookUp.get())) {
                new CountDownLatch(1).await();
            }
            return Optional.of(GatewayReply.approved(attempt.attemptId(), attempt.amount())).filter(found -> "finds".equals(lookUp.get()));
        }
    }

    private static final Stories STORIES = JsonMapper.builder().propertyNamingStrategy(PropertyNamingStrategies.SNAKE_CASE)
        .enable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES).build()
        .readValue(Path.of("../../../reward-ledger/tests/data/stories.json"), Stories.class);
    private static final String ORDER = "order-7";
    private static final String IDLE_LIMIT = "SHOW idle_in_transaction_session_timeout";
    private static final Optional<Price> PRICE = Optional.of(new Price("EUR", 5));
    private static final AtomicInteger PLAYERS = new AtomicInteger();

    @BeforeAll
    static void createShop() {
        ledger.keepBalances();
        sql(STORIES.tables());
    }

    static Stream<Arguments> innerWrites() {
        InnerWrites story = STORIES.innerWrites();
        return story.places().stream().flatMap(place -> story.goldAfter().keySet().stream().map(write -> Arguments.of(place, write)));
    }

    @ParameterizedTest
    @MethodSource("innerWrites")
    void aWriteOnTheMainObjectNeverCommitsBesideItsTransaction(String place, String write) {
        for (boolean fails : List.of(true, false)) {
            String sender = playerWith500();
            String friend = playerWith500();
            Runnable gift = () -> spendIn(ledger, place, sender, tx -> {
                writeBeside(write, friend);
                if (fails) {
                    throw new ArithmeticException("the work fails");
                }
            });
            // Transactions cannot be nested. Every other call joins.
            boolean isRefused = write.equals("player_transaction");
            if (isRefused || fails) {
                assertEquals(isRefused ? IllegalStateException.class : ArithmeticException.class, assertThrows(Exception.class, gift::run).getClass());
                assertEquals(List.of(500L, 500L), List.of(gold(sender), gold(friend)));
            } else {
                gift.run();
                assertEquals(List.of(400L, STORIES.innerWrites().goldAfter().get(write)), List.of(gold(sender), gold(friend)));
            }
        }
    }

    @Test
    void theLedgersTransactionsHaveTheShorterOfTwoIdleLimits() throws Exception {
        for (IdleLimit limit : STORIES.idleLimits()) {
            try (var single = newPool(1)) {
                single.setConnectionInitSql("SET idle_in_transaction_session_timeout = '" + limit.session() + "'");
                Ledger plain = Ledger.create(client, single).schema(schema.name());
                Ledger limited = limit.timeoutMs() == null ? plain : plain.transactionTimeout(Duration.ofMillis(limit.timeoutMs()));
                for (String place : STORIES.innerWrites().places()) {
                    String sender = playerWith500();
                    spendIn(limited, place, sender, tx -> assertEquals(List.of(limit.transaction()), tx.query(IDLE_LIMIT, row -> row.getString(1))));
                    assertEquals(400, gold(sender));
                }
                try (var connection = single.getConnection()) {
                    connection.setAutoCommit(false);
                    assertEquals(List.of(limit.session()), limited.join(connection).query(IDLE_LIMIT, row -> row.getString(1)));
                }
            }
        }
    }

    @Test
    void aTransactionTimeoutOfPostgres17DoesNotLiftTheIdleLimit() {
        try (var single = newPool(1)) {
            single.setConnectionInitSql("SELECT set_config(name, '80s', false) FROM pg_settings WHERE name = 'transaction_timeout'");
            assertEquals(List.of("30s"), Ledger.withoutStore(single).withoutLease(tx -> tx.query(IDLE_LIMIT, row -> row.getString(1))));
        }
    }

    @Test
    void aPausedTransactionLetsARefundPassAndNamesItsLimit() {
        String player = playerWith500();
        var error = assertThrows(LedgerException.class, () -> spendIn(ledger, "player_transaction", player, tx -> {
            tx.update("SET LOCAL idle_in_transaction_session_timeout = '50ms'");
            WalletFixture.start(() -> ledger.voidSource(player, "refunded")).join();
        }));
        assertTrue(error.isRetryable() && error.getMessage().contains("Ledger.transactionTimeout"), error::toString);
        assertEquals(0, gold(player));
    }

    static Stream<Named<HungTransaction>> hungTransactions() {
        return STORIES.hungTransactions().stream().map(story -> Named.of(story.name(), story));
    }

    @ParameterizedTest
    @MethodSource("hungTransactions")
    void aHungTransactionFreesItsPlayer(HungTransaction story) {
        String player = playerWith500();
        Duration timeout = Duration.ofMillis(story.timeoutMs());
        Ledger limited = ledger.transactionTimeout(timeout).callTimeout(timeout.multipliedBy(2));
        var error = assertThrows(RuntimeException.class, () -> limited.playerTransaction(player, tx -> {
            tx.spend(Spend.of(player, "sword").cost("gold", 100));
            if (story.sql() == null) {
                new CountDownLatch(1).await();
            }
            try (var statement = tx.connection().createStatement()) {
                return statement.execute(story.sql());
            }
        }));
        assertFalse(Thread.currentThread().isInterrupted());
        assertEquals(story.mayHaveApplied(), error instanceof UnknownOutcomeException, error::toString);
        if (!story.mayHaveApplied()) {
            assertTrue(((LedgerException) error).isRetryable() && error.getMessage().contains("Ledger.transactionTimeout"), error::toString);
            ledger.voidSource(player, "refunded");
        }
        ledger.grant(Grant.of(player, "next").item("gold", 1));
        assertEquals(story.mayHaveApplied() ? 501 : 1, gold(player));
    }

    static Stream<Named<StuckGateway>> stuckGateways() {
        return STORIES.stuckGateways().stream().map(story -> Named.of(story.name(), story));
    }

    @ParameterizedTest
    @MethodSource("stuckGateways")
    void aStuckGatewayFreesTheOrder(StuckGateway story) throws Exception {
        sql(STORIES.newOrder());
        String buyer = "buyer-" + PLAYERS.incrementAndGet();
        var gateway = new Stuck(Duration.ofMillis(50), new CountDownLatch(1), new CountDownLatch(1), new AtomicReference<>());
        Checkout checkout = packs(new Stuck(Duration.ofDays(1), gateway.charging, gateway.reply, gateway.lookUp), buyer);
        CompletableFuture<CheckoutResult> stuck = WalletFixture.start(() -> packs(gateway, buyer).pay(ORDER));
        gateway.charging.await();
        client.lease(checkout.orderLease(ORDER)).waitUpTo(Duration.ofSeconds(30)).acquire().release();

        for (Step step : story.steps()) {
            gateway.lookUp.set(step.lookUp());
            Checkout sweeping = "hangs".equals(step.lookUp()) ? packs(gateway, buyer) : checkout;
            switch (step.step()) {
                case "sql" -> sql(step.sql());
                case "wait_for" -> await(() -> !ledger.withoutLease(tx -> tx.query(step.sql(), row -> null)).isEmpty());
                case "reply" -> gateway.reply.countDown();
                case "cancel" -> assertEquals(step.expect(), outcomeOf(checkout.cancel(ORDER)));
                case "sweep" -> assertEquals(step.expect(), outcomeOf(sweeping.finishAbandoned(Duration.ZERO).get(0)));
                default -> throw new AssertionError(step);
            }
        }
        gateway.reply.countDown();
        if (story.isStale()) {
            assertTrue(WalletFixture.assertFails(UnknownOutcomeException.class, stuck).getMessage().contains("replyTimeout"));
        } else {
            assertEquals(story.gold() > 0, stuck.join().recorded());
        }
        assertEquals(story.gold(), gold(buyer));
    }

    @Test
    void aReplyTimeoutMustBePositive() {
        assertThrows(IllegalArgumentException.class, () -> packs(new Stuck(Duration.ZERO, null, null, null), "buyer"));
    }

    private static Checkout packs(Gateway gateway, String buyer) {
        return ledger.checkout(gateway,
            (tx, order) -> tx.query("SELECT FROM orders WHERE awaits_payment", row -> null).isEmpty() ? Optional.empty() : PRICE,
            (tx, attempt) -> {
                tx.grant(Grant.of(buyer, "pack").item("gold", 500));
                tx.update("UPDATE orders SET awaits_payment = false");
            });
    }

    /** Spends 100 of the sender's gold in this place, and then runs {@code next} there. */
    private static void spendIn(Ledger on, String place, String sender, Consumer<LedgerTransaction> next) {
        LedgerWork<Optional<Price>, RuntimeException> work = tx -> {
            tx.spend(Spend.of(sender, "gift").cost("gold", 100));
            next.accept(tx);
            return PRICE;
        };
        var gateway = new Stuck(Duration.ofDays(1), new CountDownLatch(0), new CountDownLatch(0), new AtomicReference<>());
        switch (place) {
            case "player_transaction" -> on.playerTransaction(sender, work);
            case "price" -> on.checkout(gateway, (tx, order) -> work.run(tx), (tx, attempt) -> {}).kind(place).pay(sender);
            case "record" -> on.checkout(gateway, (tx, order) -> PRICE, (tx, attempt) -> work.run(tx)).kind(place).pay(sender);
            default -> throw new AssertionError(place);
        }
    }

    private static void writeBeside(String write, String friend) {
        Grant gift = Grant.of(friend, "gift").item("gold", 100);
        switch (write) {
            case "grant" -> ledger.grant(gift);
            case "spend" -> ledger.spend(Spend.of(friend, "gift").cost("gold", 100));
            case "void_event" -> ledger.voidEvent(friend, "pack", "refunded");
            case "void_source" -> ledger.voidSource(friend, "refunded");
            case "refund_part" -> ledger.refundPart(friend, 1, 2, "refunded");
            case "player_transaction" -> ledger.playerTransaction(friend, tx -> tx.grant(gift));
            default -> throw new AssertionError(write);
        }
    }

    private static String playerWith500() {
        String player = "gamer-" + PLAYERS.incrementAndGet();
        ledger.grant(Grant.of(player, "pack").item("gold", 500).sourceKey(player));
        return player;
    }

    private static long gold(String player) {
        return ledger.balances(player).getOrDefault("gold", 0L);
    }

    private static String outcomeOf(CheckoutResult result) {
        return result.outcome().name().toLowerCase(Locale.ROOT);
    }
}
