package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.zaxxer.hikari.HikariDataSource;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import leasestore.client.Lease;
import leasestore.client.LeaseHeldException;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.postgresql.PGConnection;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class CheckoutTest extends WalletFixture {
    private static final GatewayReply APPROVED = GatewayReply.approved("ch_1", 5);
    private static final Optional<Price> PRICE = Optional.of(new Price("EUR", 5));

    /** Its keys expire at once. */
    private record FixedGateway(String name, GatewayReply charged, GatewayReply found, Optional<Duration> lookupLag,
                                Optional<Duration> pendingLifetime) implements Gateway {
        FixedGateway(String name, GatewayReply charged, GatewayReply found) {
            this(name, charged, found, Optional.empty(), Optional.empty());
        }

        @Override
        public Duration keyLifetime() {
            return Duration.ZERO;
        }

        @Override
        public GatewayReply charge(PaymentAttempt attempt) {
            return charged;
        }

        @Override
        public Optional<GatewayReply> status(PaymentAttempt attempt) {
            return Optional.ofNullable(found);
        }
    }

    private Optional<Price> price = PRICE;
    private final Checkout approving = checkout("a", APPROVED, APPROVED);

    @BeforeEach
    void forgetOrders() {
        sql("TRUNCATE payment_attempt, written");
    }

    @Test
    void anOrderIsRecordedOnceAndIndependentlyOfOtherKindsAndSchemas() {
        Lease ofDefaultSchema = client.lease("lock:order-7").acquire();
        assertTrue(approving.pay("7").recorded());
        assertFalse(approving.pay("7").recorded());
        assertTrue(approving.kind("topup").pay("7").recorded());
        ofDefaultSchema.release();
    }

    @Test
    void anAttemptIsContinuedOnlyUnderItsOwnLease() {
        Checkout renamed = checkout("a", GatewayReply.unknown(null), APPROVED).leaseName(order -> "lock:order-" + order);
        renamed.pay("ord-1");
        assertEquals(PaymentOutcome.FOREIGN, approving.finishAbandoned(Duration.ZERO).get(0).outcome());
        Lease held = client.lease("lock:order-ord-1").acquire();
        assertThrows(LeaseHeldException.class, () -> renamed.pay("ORD-1"));
        held.release();
        assertTrue(renamed.finishAbandoned(Duration.ZERO).get(0).recorded());
    }

    @Test
    void afterALostReplyNeitherAnExpiredKeyNorAnotherGatewayCharges() {
        checkout("a", GatewayReply.unknown(null), null).pay("1");
        assertEquals(PaymentOutcome.EXPIRED, checkout("a", APPROVED, null).finishAbandoned(Duration.ZERO).get(0).outcome());
        assertEquals(PaymentOutcome.FOREIGN, checkout("b", APPROVED, null).pay("1").outcome());
    }

    @Test
    void aLookUpWithoutAResultKeepsTheReference() {
        Checkout checkout = checkout("a", GatewayReply.unknown("ch_1"), GatewayReply.unknown(null));
        checkout.pay("1");
        assertEquals("ch_1", checkout.pay("1").attempt().reference());
    }

    @Test
    void neitherAnotherAmountNorACancelledOrderIsRecorded() {
        assertEquals(PaymentOutcome.MISMATCHED, checkout("a", GatewayReply.approved("ch_1", 4), null).pay("1").outcome());
        checkout("a", GatewayReply.pending("ch_1"), null).pay("2");
        price = Optional.empty();
        assertEquals(PaymentOutcome.UNRECORDED, approving.notify("2", null, null).outcome());
        assertEquals("0", value("SELECT count(*) FROM written"));
    }

    @Test
    void aWebhookOfAMissingAttemptIsLogged() {
        String log = logOf(() -> assertEquals(PaymentOutcome.MISSING, approving.notify("order-1", "erased", null).outcome()));
        assertTrue(log.contains("attempt erased of order order-1"), log);
    }

    @Test
    void anImmediateApprovalTakesNineRoundTrips() {
        var trips = new AtomicInteger();
        Ledger counted = Ledger.create(client, counting(DataSource.class, pool, trips)).schema(schema.name());
        // A ledger's first call also checks the server's settings.
        counted.get(1, "quest-1");
        trips.set(0);
        assertTrue(counted.checkout(new FixedGateway("a", APPROVED, null), (tx, order) -> PRICE, (tx, paid) -> {}).pay("2").recorded());
        assertEquals(9, trips.get());
    }

    @Test
    void anotherOrderWithTheSameIdIsNotReportedAsPaid() {
        assertEquals(PaymentGroup.PAID, approving.pay("7").group());
        CheckoutResult other = checkout("a", APPROVED, null).pay("7");
        assertEquals(PaymentOutcome.FOREIGN, other.outcome());
        assertEquals(PaymentGroup.NEEDS_OPERATOR, other.group());
        assertEquals(1, writes("7"));
    }

    @Test
    void aSecondTypeOfOrderWithoutAKindGetsOneWarning() {
        assertEquals("", logOf(() -> List.of("1", "2").forEach(order -> checkout("shared", APPROVED, null).pay(order))));
        Checkout second = ledger.checkout(new FixedGateway("shared", APPROVED, null), (tx, order) -> PRICE, (tx, paid) -> {});
        assertEquals("", logOf(() -> second.kind("topup").pay("3")));
        assertTrue(logOf(() -> second.pay("4")).contains("its own kind"));
        assertEquals("", logOf(() -> second.pay("5")));
    }

    @Test
    void anActionReachesOnlyTheCallerWithThatCardAndIsNotKept() {
        GatewayReply challenge = GatewayReply.pending("ch_1").action("secret").note("challenge");
        Checkout checkout = checkout("a", challenge, challenge);
        assertEquals("secret", checkout.pay("1", "card A").action());
        CheckoutResult other = checkout.pay("1", "card B");
        assertTrue(other.blocked());
        assertNull(other.action());
        CheckoutResult again = checkout.pay("1", "card A");
        assertEquals("secret", again.action());
        assertNull(again.reason());
        assertFalse((value("SELECT p::text FROM payment_attempt p") + again + challenge).contains("secret"));
    }

    @Test
    void aRefusedChargeFailsAndIsLogged() {
        Checkout checkout = checkout("a", GatewayReply.refused().note("wrong key"), null);
        assertTrue(logOf(() -> assertEquals("wrong key", checkout.pay("1").reason())).contains("order 1: wrong key"));
    }

    @Test
    void aRefusedLookUpFailsNoAttempt() {
        Checkout checkout = checkout("a", GatewayReply.pending("ch_1"), GatewayReply.refused());
        checkout.pay("1");
        CheckoutResult result = checkout.pay("1");
        assertEquals(PaymentGroup.WAIT, result.group());
        assertTrue(result.cause().getMessage().contains("status returned refused"));
        assertEquals(List.of("1"), ledger.openPayments(Duration.ZERO).stream().map(PaymentAttempt::order).toList());
    }

    @Test
    void impossibleTermsAreRefused() {
        var negativeLag = new FixedGateway("a", APPROVED, null, Optional.of(Duration.ofSeconds(-1)), Optional.empty());
        var cannotCancel = new FixedGateway("a", APPROVED, null, Optional.empty(), Optional.of(Duration.ofDays(1)));
        for (Gateway gateway : List.of(negativeLag, cannotCancel)) {
            assertThrows(IllegalArgumentException.class, () -> ledger.checkout(gateway, (tx, order) -> PRICE, (tx, paid) -> {}));
        }
    }

    /** The pool's connections share one server connection, on which the driver's statement names would collide. */
    @Test
    @EnabledIfEnvironmentVariable(named = "PGBOUNCER_URL", matches = ".+")
    void pgBouncerNeedsNoOptions() throws SQLException {
        try (var pooled = new HikariDataSource()) {
            pooled.setJdbcUrl(Databases.urlOf(System.getenv("PGBOUNCER_URL"), database));
            pooled.setMaximumPoolSize(3);
            Checkout checkout = Ledger.create(client, pooled).schema(schema.name()).checkout(new FixedGateway("a", APPROVED, null),
                (tx, order) -> tx.query("SELECT 5", row -> new Price("EUR", row.getLong(1))).stream().findFirst(),
                (tx, attempt) -> tx.grant(gold(Long.parseLong(attempt.order()), "pack")));
            startEach(40, id -> checkout.pay(Long.toString(id))).forEach(call -> assertTrue(call.join().recorded()));
            assertEquals(40 * 500, totalGold());
            try (Connection connection = pooled.getConnection()) {
                assertEquals(5, prepareThreshold(connection));
            }
        }
    }

    @Test
    void aDirectConnectionStillPreparesStatements() {
        try (var single = newPool(1)) {
            Ledger direct = Ledger.create(client, single).schema(schema.name());
            direct.withoutLease(tx -> null);
            int threshold = direct.withoutLease(tx -> prepareThreshold(tx.connection()));
            assertEquals(5, threshold);
        }
    }

    private static int prepareThreshold(Connection connection) throws SQLException {
        return connection.unwrap(PGConnection.class).getPrepareThreshold();
    }

    private Checkout checkout(String gateway, GatewayReply charged, GatewayReply found) {
        return ledger.waitUpTo(Duration.ZERO)
            .checkout(new FixedGateway(gateway, charged, found), (tx, order) -> price, (tx, attempt) -> write(tx, attempt.order()));
    }

    /** Counts statements and commits. */
    static <T> T counting(Class<T> type, Object target, AtomicInteger trips) {
        return type.cast(Proxy.newProxyInstance(CheckoutTest.class.getClassLoader(), new Class<?>[] {type}, (proxy, method, arguments) -> {
            Object result = method.invoke(target, arguments);
            if (result instanceof Statement || method.getName().equals("commit")) {
                trips.incrementAndGet();
            }
            return method.getName().equals("getConnection") ? counting(Connection.class, result, trips) : result;
        }));
    }
}
