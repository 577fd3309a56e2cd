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
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import leasestore.client.Lease;
import leasestore.client.LeaseLostException;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** How a checkout continues after a gateway, a lease or the application's write has failed. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class CheckoutRecoveryTest extends LedgerFixture implements Gateway {
    private static final GatewayReply APPROVED = GatewayReply.approved("ch_1", 5).note("ok \0 \ud800");
    private static final Optional<Price> PRICE = Optional.of(new Price("EUR", 5));
    private static final Checkout.Pricer UNTIL_WRITTEN = (tx, order) -> tx.query("SELECT FROM written", row -> null).isEmpty() ? PRICE : Optional.empty();

    private final List<String> calls = new CopyOnWriteArrayList<>();
    private Callable<GatewayReply> charge = () -> APPROVED;
    private Callable<Optional<GatewayReply>> status = Optional::empty;
    private final Checkout checkout = recording((tx, attempt) -> write(tx, attempt.order()));

    @Override
    public String name() {
        return "recovery";
    }

    @Override
    public Duration keyLifetime() {
        return Duration.ofDays(1);
    }

    @Override
    public GatewayReply charge(PaymentAttempt attempt) throws Exception {
        calls.add("charge");
        everyConnectionIsReturned();
        return charge.call();
    }

    @Override
    public Optional<GatewayReply> status(PaymentAttempt attempt) throws Exception {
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
            .map(order -> CompletableFuture.supplyAsync(() -> checkout.pay(order), task -> new Thread(task).start())).toList();
        started.forEach(call -> assertEquals(PaymentOutcome.APPROVED, call.join().outcome()));
        assertEquals(List.of("charge"), calls);
        assertEquals("1", value("SELECT count(*) FROM written"));
        assertThrows(ConflictException.class, () -> pricing(new Price("EUR", 6)).pay("order-1"));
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
        CheckoutResult first = checkout.pay("1");
        assertTrue(Thread.interrupted());
        assertEquals(PaymentOutcome.UNKNOWN, first.outcome());
        assertInstanceOf(InterruptedException.class, first.cause());
        charge = () -> null;
        assertEquals(PaymentOutcome.UNKNOWN, checkout.pay("1").outcome());
        status = () -> null;
        assertEquals(PaymentOutcome.UNKNOWN, checkout.pay("1").outcome());
        status = () -> Optional.of(APPROVED);
        CheckoutResult last = checkout.pay("1");
        assertTrue(last.recorded());
        assertEquals(first.attempt().attemptId(), last.attempt().attemptId());
        assertEquals(List.of("charge", "status", "charge", "status", "status"), calls);
    }

    @Test
    void aDeclineIsRetriedOnlyIfTheOrderAwaitsAPayment() {
        charge = () -> GatewayReply.failed(null).note("no funds");
        CheckoutResult first = checkout.recordDecline((tx, attempt) -> write(tx, attempt.note())).pay("1");
        assertEquals(PaymentOutcome.FAILED, first.outcome());
        assertEquals(PaymentOutcome.SKIPPED, checkout.pay("1").outcome());
        assertEquals(1, writes("no funds"));
        sql("TRUNCATE written");
        assertNotEquals(first.attempt().attemptId(), checkout.pay("1").attempt().attemptId());
        assertEquals(List.of("charge", "charge"), calls);
        for (int attempts = 2; attempts < 100; attempts++) {
            checkout.pay("1");
        }
        assertEquals(PaymentOutcome.TOO_MANY, checkout.pay("1").outcome());
    }

    @Test
    void aFailedWriteIsListedAndRepeatedWithoutASecondCharge() {
        assertThrows(LedgerException.class, () -> recording((tx, attempt) -> tx.update("DELETE FROM missing")).pay("1"));
        ledger.openPayments(Duration.ZERO).forEach(listed -> checkout.pay(listed.order()));
        assertEquals(1, writes("1"));
        assertEquals(List.of(), ledger.openPayments(Duration.ZERO));
        assertFalse(pricing(PRICE.get()).pay("1").recorded());
        assertEquals(List.of("charge"), calls);
    }

    @Test
    void aFailedLookUpIsCountedAndKeepsTheNote() {
        charge = () -> GatewayReply.unknown(null).note("timed out");
        checkout.pay("1");
        status = () -> null;
        var listener = new LedgerListener() {
            @Override
            public void onCall(String operation, String outcome, Duration latency) {
                calls.add(operation + " " + outcome);
            }
        };
        assertEquals("timed out", ledger.listener(listener).checkout(this, UNTIL_WRITTEN, (tx, attempt) -> {}).pay("1").attempt().note());
        assertEquals(List.of("charge", "status", "gateway.status error", "payment.pay unknown"), calls);
    }

    @Test
    void anApprovalSurvivesTheTakeoverOfItsReport() {
        assertThrows(StaleTokenException.class, () -> recording((tx, attempt) -> succeed(tx.lease())).pay("1"));
        assertTrue(checkout.pay("1").recorded());
        assertEquals(List.of("charge"), calls);
    }

    @Test
    void aLostLeaseStopsTheCharge() {
        abandon(checkout, "1");
        var lease = new AtomicReference<Lease>();
        Checkout losing = ledger.checkout(this, (tx, order) -> {
            lease.set(tx.lease());
            return PRICE;
        }, (tx, attempt) -> {});
        status = () -> {
            lease.get().close();
            return Optional.empty();
        };
        assertThrows(LeaseLostException.class, () -> losing.pay("1"));
        assertEquals(List.of("status"), calls);
    }

    @Test
    void aContradictionStopsEveryAttemptOfTheOrder() {
        String first = abandon(checkout, "1");
        checkout.notifyResult("1", first, GatewayReply.failed(null));
        abandon(checkout, "1");
        checkout.notifyResult("1", first, APPROVED);
        assertEquals(PaymentOutcome.CONTRADICTED, checkout.pay("1").outcome());
        assertEquals(PaymentOutcome.CONTRADICTED, checkout.finishAbandoned(Duration.ZERO).get(0).outcome());
        assertEquals(List.of(), calls);
    }

    @Test
    void oneBadOrderDoesNotStopTheOthers() {
        Stream.of("bad", "held", "2").forEach(order -> abandon(checkout, order));
        abandon(checkout.leaseName(order -> "other-gateway"), "foreign");
        Checkout numeric = recording((tx, attempt) -> write(tx, "paid-" + Long.parseLong(attempt.order())));
        assertEquals(List.of(), numeric.finishAbandoned(Duration.ofHours(1)));
        Lease held = client.lease(numeric.orderLease(" held")).acquire();
        assertEquals(Map.of("bad", PaymentOutcome.ERROR, "held", PaymentOutcome.HELD, "2", PaymentOutcome.APPROVED, "foreign", PaymentOutcome.FOREIGN),
            numeric.finishAbandoned(Duration.ZERO).stream().collect(Collectors.toMap(result -> result.attempt().order(), CheckoutResult::outcome)));
        held.release();
        assertEquals(1, writes("paid-2"));
    }

    @Test
    void aSweepCallsTheGatewayInItsCallersThread() {
        abandon(checkout, "1");
        var thread = new AtomicReference<Thread>();
        status = () -> {
            thread.set(Thread.currentThread());
            return Optional.of(APPROVED);
        };
        assertTrue(checkout.finishAbandoned(Duration.ZERO).get(0).recorded());
        assertEquals(Thread.currentThread(), thread.get());
    }

    @Test
    void anInterruptEndsASweepAndItsCallInTheExecutor() {
        Stream.of("1", "2").forEach(order -> abandon(checkout, order));
        Thread caller = Thread.currentThread();
        status = () -> {
            caller.interrupt();
            return new CompletableFuture<Optional<GatewayReply>>().get();
        };
        ExecutorService executor = Executors.newCachedThreadPool();
        List<CheckoutResult> results = checkout.finishAbandoned(Duration.ZERO, executor);
        assertTrue(Thread.interrupted());
        assertEquals(List.of(PaymentOutcome.ERROR), results.stream().map(CheckoutResult::outcome).toList());
        executor.shutdown();
        await(executor::isTerminated);
        assertEquals(List.of("status"), calls);
    }

    @Test
    void invalidCallsNeverReachTheGateway() {
        assertThrows(IllegalStateException.class, () -> ledger.withoutLease(tx -> checkout.pay("1")));
        assertThrows(IllegalArgumentException.class, () -> checkout.pay(" "));
        assertThrows(IllegalArgumentException.class, () -> checkout.pay("order-null"));
        assertThrows(IllegalArgumentException.class, () -> pricing(new Price("EUR", 0)).pay("1"));
        assertThrows(IllegalArgumentException.class, () -> pricing(new Price(null, 5)).pay("1"));
        assertEquals(List.of(), calls);
    }

    private Checkout recording(Checkout.Recorder record) {
        return ledger.checkout(this, UNTIL_WRITTEN, record);
    }

    private Checkout pricing(Price price) {
        return ledger.checkout(this, (tx, order) -> Optional.of(price), (tx, attempt) -> {});
    }

    /** Leaves an attempt whose charge was lost, and returns its id. */
    private String abandon(Checkout starting, String order) {
        charge = () -> GatewayReply.unknown(null);
        String attempt = starting.pay(order).attempt().attemptId();
        charge = () -> APPROVED;
        calls.clear();
        return attempt;
    }
}
