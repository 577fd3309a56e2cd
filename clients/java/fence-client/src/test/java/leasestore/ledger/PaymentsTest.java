package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import leasestore.client.Lease;
import leasestore.client.LeaseLostException;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
@SuppressWarnings("deprecation")
class PaymentsTest extends LedgerFixture implements PaymentGateway {
    private static final GatewayResult APPROVED = GatewayResult.approved("ch_1 \0 \ud800");

    private final List<String> calls = new CopyOnWriteArrayList<>();
    private Callable<GatewayResult> charge = () -> APPROVED;
    private Callable<Optional<GatewayResult>> status = Optional::empty;
    private final Payments payments = ledger.payments(this, (tx, payment) -> write(tx, payment.order()));
    private final Payments checked = payments.recordDecline((tx, payment) -> write(tx, payment.note()))
        .awaitsPayment((tx, payment) -> tx.query("SELECT FROM written", row -> null).isEmpty());

    @Override
    public GatewayResult charge(Payment payment) throws Exception {
        calls.add("charge");
        everyConnectionIsReturned();
        return charge.call();
    }

    @Override
    public Optional<GatewayResult> status(Payment payment) throws Exception {
        calls.add("status");
        return status.call();
    }

    @BeforeEach
    void forgetOrders() {
        sql("TRUNCATE payment_attempt, written");
    }

    @Test
    void concurrentCallsChargeOnceInAnySpelling() {
        var started = Stream.of("order-1", "ORDER-1", " Order-1 ", "order-1")
            .map(order -> CompletableFuture.supplyAsync(() -> payments.pay(order, "EUR", 5), task -> new Thread(task).start())).toList();
        started.forEach(call -> assertEquals(PaymentResult.Outcome.APPROVED, call.join().outcome()));
        assertEquals(List.of("charge"), calls);
        assertEquals("1", value("SELECT count(*) FROM written"));
        assertThrows(ConflictException.class, () -> payments.pay("order-1", "EUR", 6));
    }

    @ParameterizedTest
    @ValueSource(strings = {"ORD_aB3", "ABC", "AB1-C", "  A   B ", "A$1\\", "ABCDEFAB-0000-4000-8000-00000000000F", "X1ABCDEFAB-0000-4000-8000-00000000000F "})
    void theCanonicalIdIsTheLedgers(String order) {
        assertEquals(value("SELECT reward_order_key(?)", order), OrderIds.canonical(order));
    }

    @Test
    void aGatewayErrorIsUnknownAndTheAttemptIsAdopted() {
        charge = () -> {
            throw new InterruptedException();
        };
        PaymentResult first = pay(payments);
        assertTrue(Thread.interrupted());
        assertEquals(PaymentResult.Outcome.UNKNOWN, first.outcome());
        assertInstanceOf(InterruptedException.class, first.cause());
        charge = () -> null;
        assertEquals(PaymentResult.Outcome.UNKNOWN, pay(payments).outcome());
        status = () -> null;
        assertEquals(PaymentResult.Outcome.UNKNOWN, pay(payments).outcome());
        status = () -> Optional.of(APPROVED);
        assertEquals(new PaymentResult("1", PaymentResult.Outcome.APPROVED, first.attemptId(), true, null), pay(payments));
        assertEquals(List.of("charge", "status", "charge", "status", "status"), calls);
    }

    @Test
    void aDeclineIsRetriedOnlyIfTheOrderAwaitsAPayment() {
        charge = () -> GatewayResult.failed("no funds");
        PaymentResult first = pay(checked);
        assertEquals(PaymentResult.Outcome.FAILED, first.outcome());
        assertEquals(PaymentResult.Outcome.SKIPPED, pay(checked).outcome());
        assertEquals(List.of(), ledger.unresolvedPayments(Duration.ZERO));
        assertNotEquals(first.attemptId(), pay(payments).attemptId());
        assertEquals(List.of("charge", "charge"), calls);
        assertEquals(0, writes("1"));
        assertEquals(1, writes("no funds"));
        for (int attempts = 2; attempts < 100; attempts++) {
            pay(payments);
        }
        assertEquals(PaymentResult.Outcome.TOO_MANY, pay(payments).outcome());
    }

    @Test
    void aCancelledOrderIsNotChargedButItsChargeIsRecorded() {
        abandon("1");
        sql("INSERT INTO written VALUES ('cancelled')");
        assertEquals(PaymentResult.Outcome.SKIPPED, pay(checked).outcome());
        status = () -> Optional.of(APPROVED);
        assertTrue(pay(checked).recorded());
        assertEquals(List.of("status", "status"), calls);
    }

    @Test
    void aFailedWriteIsListedAndRepeatedWithoutASecondCharge() {
        assertThrows(LedgerException.class, () -> pay(ledger.payments(this, (tx, payment) -> tx.update("DELETE FROM missing"))));
        for (UnresolvedPayment listed : ledger.unresolvedPayments(Duration.ZERO)) {
            payments.pay(listed.payment().order(), listed.payment().currency(), listed.payment().amount());
        }
        assertEquals(1, writes("1"));
        assertEquals(List.of(), ledger.unresolvedPayments(Duration.ZERO));
        assertFalse(pay(payments.awaitsPayment((tx, payment) -> true)).recorded());
        assertEquals(List.of("charge"), calls);
    }

    @Test
    void anExpiredKeyIsNotResentAndAFailedLookUpIsCountedAndKeepsTheNote() {
        charge = () -> GatewayResult.unknown("ch_1");
        pay(payments);
        assertEquals(PaymentResult.Outcome.UNKNOWN, pay(payments.keyLifetime(Duration.ZERO)).outcome());
        status = () -> null;
        var listener = new LedgerListener() {
            @Override
            public void onCall(String operation, String outcome, Duration latency) {
                calls.add(operation + " " + outcome);
            }
        };
        pay(ledger.listener(listener).payments(this, (tx, payment) -> {}));
        assertEquals(List.of("charge", "status", "status", "gateway.status error", "payment.pay expired"), calls);
        assertEquals("ch_1", value("SELECT note FROM payment_attempt"));
    }

    @Test
    void anApprovalSurvivesTheTakeoverOfItsReport() {
        assertThrows(StaleTokenException.class, () -> pay(ledger.payments(this, (tx, payment) -> succeed(tx.lease()))));
        assertTrue(pay(payments).recorded());
        assertEquals(List.of("charge"), calls);
    }

    @Test
    void aLostLeaseStopsTheCharge() {
        abandon("1");
        Payments losing = payments.awaitsPayment((tx, payment) -> {
            tx.lease().close();
            return true;
        });
        assertThrows(LeaseLostException.class, () -> pay(losing));
        assertEquals(List.of("status"), calls);
    }

    @Test
    void aContradictionStopsEveryAttemptOfTheOrder() {
        String first = abandon("1");
        report(first, GatewayResult.failed(null));
        abandon("1");
        report(first, APPROVED);
        assertEquals(PaymentResult.Outcome.CONTRADICTED, pay(payments).outcome());
        assertEquals(PaymentResult.Outcome.CONTRADICTED, payments.finishAbandoned(Duration.ZERO).get(0).outcome());
        assertEquals(List.of(), calls);
    }

    @Test
    void anApprovalFromElsewhereReachesTheOrderOnce() {
        report(abandon("1"), APPROVED);
        assertFalse(pay(payments).recorded());
        assertTrue(pay(checked).recorded());
        assertFalse(pay(checked).recorded());
        assertEquals(List.of(), calls);
    }

    @Test
    void anUnpaidOrderThatAnOlderClientApprovedWaitsForAnOperator() {
        String attempt = abandon("1");
        value("SELECT ledger_payment_report('lock:order-1', fencing_token, attempt_id, 'approved') FROM payment_attempt");
        var unrecorded = new PaymentResult("1", PaymentResult.Outcome.APPROVED, attempt, false, null);
        assertEquals(unrecorded, pay(checked));
        assertEquals(List.of(unrecorded), checked.finishAbandoned(Duration.ZERO));
        value("SELECT ledger_payment_mark_due(?)", attempt);
        assertTrue(checked.finishAbandoned(Duration.ZERO).get(0).recorded());
        assertEquals(1, writes("1"));
    }

    @Test
    void oneBadOrderDoesNotStopTheOthers() {
        Stream.of("bad", "held", "2").forEach(PaymentsTest::abandon);
        ledger.transaction("other-gateway", tx -> tx.startPayment("foreign", "EUR", 5));
        Payments numeric = ledger.payments(this, (tx, payment) -> write(tx, "paid-" + Long.parseLong(payment.order())));
        assertEquals(List.of(), numeric.finishAbandoned(Duration.ofHours(1)));
        Lease held = client.lease(numeric.orderLease(" held")).acquire();
        assertEquals(Map.of("bad", PaymentResult.Outcome.ERROR, "held", PaymentResult.Outcome.HELD,
                "2", PaymentResult.Outcome.APPROVED, "foreign", PaymentResult.Outcome.FOREIGN),
            numeric.finishAbandoned(Duration.ZERO).stream().collect(Collectors.toMap(PaymentResult::order, PaymentResult::outcome)));
        held.release();
        assertEquals(1, writes("paid-2"));
    }

    @Test
    void invalidCallsNeverReachTheGateway() {
        assertThrows(IllegalStateException.class, () -> ledger.withoutLease(tx -> pay(payments)));
        assertThrows(IllegalArgumentException.class, () -> payments.pay(" ", "EUR", 5));
        assertThrows(IllegalArgumentException.class, () -> payments.pay(1, "EUR", 0));
        assertThrows(IllegalArgumentException.class, () -> payments.pay(1, null, 5));
        assertEquals(List.of(), calls);
    }

    private static PaymentResult pay(Payments payments) {
        return payments.pay(1, "EUR", 5);
    }

    private static String abandon(String order) {
        return ledger.transaction("lock:order-" + order, tx -> tx.startPayment(order, "EUR", 5)).attemptId();
    }

    private static void report(String attempt, GatewayResult result) {
        ledger.transaction("lock:order-1", tx -> tx.reportPayment(attempt, result));
    }
}
