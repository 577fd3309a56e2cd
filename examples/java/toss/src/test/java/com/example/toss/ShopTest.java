package com.example.toss;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.math.BigDecimal;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.UUID;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import leasestore.client.TestStore;
import leasestore.ledger.Checkout;
import leasestore.ledger.GatewayReply;
import leasestore.ledger.PaymentAttempt;
import leasestore.ledger.PaymentGroup;
import leasestore.ledger.PaymentOutcome;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvFileSource;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.SpringApplication;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.Lifecycle;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.web.client.HttpClientErrorException;
import org.springframework.web.client.HttpServerErrorException;
import org.springframework.web.client.RestClient;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class ShopTest {
    private static final BigDecimal PRICE = BigDecimal.valueOf(4900);

    private static TestStore store;
    private static TossMock toss;
    private static ConfigurableApplicationContext shop;
    private static RestClient http;
    private static long players;

    private final long player = ++players;
    private final String order = "ORD " + player;
    private final List<String> windows = new ArrayList<>();
    private final JdbcClient jdbc = shop.getBean(JdbcClient.class);
    private final Checkout checkout = shop.getBean(Checkout.class);
    private final Lifecycle sweeper = shop.getBean("leaseStoreAbandonedPayments", Lifecycle.class);

    @BeforeAll
    static void start() throws Exception {
        String server = System.getenv("JDBC_URL");
        String database = "toss_" + UUID.randomUUID().toString().replace("-", "");
        JdbcClient.create(new DriverManagerDataSource(server)).sql("CREATE DATABASE " + database).update();
        store = TestStore.start();
        toss = new TossMock();
        shop = SpringApplication.run(TossApplication.class, "--server.port=0", "--lease-store.addresses=" + store.address(),
            "--spring.datasource.url=" + server.replaceFirst("(//[^/]*/)[^?]*", "$1" + database),
            "--toss.url=http://127.0.0.1:" + toss.server.getAddress().getPort(), "--toss.secret-key=test",
            "--lease-store.ledger.finish-payments-every=100ms", "--logging.level.leasestore.ledger=error");
        http = RestClient.create("http://127.0.0.1:" + shop.getEnvironment().getProperty("local.server.port"));
    }

    @AfterAll
    static void stop() {
        shop.close();
        toss.server.stop(0);
        store.close();
    }

    @BeforeEach
    void createOrder() {
        sweeper.stop();
        toss.postError = null;
        toss.losesReplies = false;
        jdbc.sql("DELETE FROM ledger.payment_attempt").update();
        jdbc.sql("INSERT INTO orders VALUES (?, ?, 4900)").params(order, player).update();
    }

    @Test
    void aPurchaseIsGrantedOnceAndOnlyARealRefundTakesItBack() {
        assertEquals(PaymentGroup.NOT_PAID, confirm(authenticate("ABORTED")));
        String key = authenticate("DONE");
        String second = authenticate("DONE");
        assertEquals(PaymentGroup.PAID, confirm(key));
        assertEquals(PaymentGroup.PAID, confirm(second));
        assertEquals("IN_PROGRESS", toss.payments.get(second).status());
        webhook(new TossGateway.Payment(key, windowOf(key), "CANCELED", "KRW", PRICE, BigDecimal.ZERO, null, null));
        assertEquals(500, gold());
        webhook(toss.advance(key, "CANCELED"));
        webhook(new TossGateway.Payment(key, windowOf(key), "DONE", "KRW", PRICE, PRICE, null, null));
        assertEquals(0, gold());
    }

    @Test
    void aWebhookConfirmsNothingButRecordsALostReply() {
        String key = authenticate("DONE");
        webhook(toss.payments.get(key));
        assertEquals(List.of(), states());
        toss.losesReplies = true;
        assertEquals(PaymentGroup.WAIT, confirm(key));
        assertThrows(RuntimeException.class, () -> checkout.notify(order, null, key));
        toss.losesReplies = false;
        webhook(toss.payments.get(key));
        assertEquals(500, gold());
    }

    @Test
    @Timeout(60)
    void anAbandonedPaymentIsFinishedInTheBackground() throws InterruptedException {
        toss.losesReplies = true;
        assertEquals(PaymentGroup.WAIT, confirm(authenticate("DONE")));
        toss.losesReplies = false;
        pass(Duration.ofMinutes(5));
        sweeper.start();
        while (!states().contains(PaymentOutcome.APPROVED)) {
            Thread.sleep(20);
        }
        assertEquals(500, gold());
    }

    @Test
    void aSecondVirtualAccountCancelsTheFirst() {
        String first = authenticate("WAITING_FOR_DEPOSIT");
        String second = authenticate("WAITING_FOR_DEPOSIT");
        List.of(first, first, second).forEach(key -> assertEquals(PaymentGroup.WAIT, confirm(key)));
        assertEquals("CANCELED", toss.payments.get(first).status());
        webhook(toss.advance(second, "DONE"));
        webhook(toss.payments.get(first));
        assertEquals(List.of(PaymentOutcome.FAILED, PaymentOutcome.APPROVED), states());
        assertEquals(500, gold());
    }

    @ParameterizedTest
    @ValueSource(ints = {1, 10})
    void aCardPaysAfterCancelledAccountsAndDeclines(int rounds) {
        for (int round = 0; round < rounds; round++) {
            assertEquals(PaymentGroup.WAIT, confirm(authenticate("WAITING_FOR_DEPOSIT")));
            assertEquals(PaymentOutcome.FAILED, checkout.cancel(order).outcome());
            assertEquals(new Shop.Page(PaymentGroup.NOT_PAID, "REJECT_CARD_PAYMENT"), visit(authenticate("ABORTED")));
        }
        assertPayable();
    }

    @Test
    void aWindowThatIsUsedTwiceDoesNotBlockTheOrder() {
        String first = authenticate("WAITING_FOR_DEPOSIT");
        confirm(first);
        assertEquals(new Shop.Page(PaymentGroup.NOT_PAID, "DUPLICATED_ORDER_ID"), visit(toss.authenticate(new PaymentWindows.Window(windowOf(first), "KRW", PRICE), "DONE")));
        assertPayable();
        assertThrows(HttpClientErrorException.NotFound.class, this::openWindow);
    }

    @Test
    void anApprovalAfterACancellationIsContradicted() {
        String key = authenticate("WAITING_FOR_DEPOSIT");
        confirm(key);
        assertEquals(PaymentOutcome.SKIPPED, checkout.kind("topup").cancel(order).outcome());
        String attempt = checkout.cancel(order).attempt().attemptId();
        assertEquals(PaymentOutcome.CONTRADICTED, checkout.notifyResult(order, attempt, GatewayReply.approved(key, 4900)).outcome());
    }

    @Test
    void theKeyOfAnotherOrderPaysNothing() {
        TossGateway.Payment another = toss.advance(toss.authenticate(new PaymentWindows.Window("another", "KRW", PRICE), "DONE"), "DONE");
        assertEquals(PaymentGroup.NOT_PAID, visit(openWindow().orderId(), another.paymentKey()).group());
        assertEquals(PaymentGroup.NOT_PAID, visit(openWindow().orderId(), "no-such-key").group());
        assertThrows(HttpClientErrorException.NotFound.class, () -> visit(another.paymentKey()));
        webhook(another);
        webhook(toss.cancelPart(another.paymentKey(), "900"));
        assertEquals(0, gold());
    }

    @Test
    void aChargeThatCannotBeRecordedIsKeptUntilItIsClosed() {
        jdbc.sql("ALTER TABLE wallet ADD CHECK (player <> " + player + ")").update();
        assertThrows(RuntimeException.class, () -> pay(authenticate("DONE")));
        assertEquals(List.of(PaymentOutcome.UNRECORDED), states());
        assertTrue(checkout.closeUnrecorded(checkout.finishAbandoned(Duration.ZERO).get(0).attempt().attemptId(), "refunded"));
        assertEquals(List.of(PaymentOutcome.CLOSED), states());
    }

    @ParameterizedTest
    @CsvFileSource(resources = "/confirm-errors.csv")
    void afterAnyErrorTheOrderBecomesPayable(int status, String code, PaymentGroup expected) {
        toss.postError = TossMock.error(status, code);
        assertEquals(new Shop.Page(expected, expected == PaymentGroup.NOT_PAID ? code : null), visit(authenticate("DONE")));
        toss.postError = null;
        if (expected == PaymentGroup.WAIT) {
            sweepAfter(Duration.ofHours(20));
        }
        assertPayable();
    }

    @Test
    void aPriceBelowTheMinimumCanBeCorrected() {
        jdbc.sql("UPDATE orders SET amount = 49 WHERE id = ?").param(order).update();
        assertEquals(new Shop.Page(PaymentGroup.NOT_PAID, "BELOW_MINIMUM_AMOUNT"), visit(authenticate("DONE")));
        jdbc.sql("UPDATE orders SET amount = 4900 WHERE id = ?").param(order).update();
        assertPayable();
    }

    @Test
    void aSecondCardWaitsUntilTheFirstCannotBeCharged() {
        String first = authenticate("DONE");
        toss.postError = TossMock.error(502, "HTTP_502");
        confirm(first);
        toss.postError = null;
        assertTrue(visit(authenticate("DONE")).detail().contains("earlier one"));
        sweepAfter(Duration.ofMinutes(5));
        assertEquals(List.of(), charges());
        toss.advance(first, "EXPIRED");
        assertPayable();
    }

    @Test
    void theBuyerLearnsTheReasonOfADeclineAndTheAccount() {
        String declined = authenticate("ABORTED");
        toss.losesReplies = true;
        confirm(declined);
        toss.losesReplies = false;
        assertEquals(new Shop.Page(PaymentGroup.NOT_PAID, "REJECT_CARD_PAYMENT"), visit(declined));
        assertTrue(visit(authenticate("WAITING_FOR_DEPOSIT")).detail().contains("account 1234"));
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void anUnusedVirtualAccountIsReadRarelyAndEnds(boolean overdue) {
        String key = authenticate("WAITING_FOR_DEPOSIT");
        confirm(key);
        toss.requests.set(0);
        for (int hour = 1; hour < 72; hour++) {
            sweepAfter(Duration.ofHours(1));
        }
        assertEquals(List.of(PaymentOutcome.PENDING), states());
        assertTrue(toss.requests.get() <= 20, toss.requests + " requests");
        if (overdue) {
            toss.passDueDate(key);
        }
        sweepAfter(Duration.ofDays(1));
        assertEquals(List.of(PaymentOutcome.FAILED), states());
        assertPayable();
    }

    @Test
    void aCancellationSurvivesAnErrorAndYieldsToADeposit() {
        String key = authenticate("WAITING_FOR_DEPOSIT");
        confirm(key);
        toss.postError = TossMock.error(400, "PROVIDER_ERROR");
        assertEquals(PaymentOutcome.PENDING, checkout.cancel(order).outcome());
        toss.postError = null;
        toss.advance(key, "DONE");
        assertEquals(GatewayReply.approved(key, 4900), shop.getBean(TossGateway.class).cancel(checkout.attempts(order).get(0)));
    }

    @Test
    void aDepositThatTheBankTakesBackIsListed() {
        String key = authenticate("WAITING_FOR_DEPOSIT");
        confirm(key);
        webhook(toss.advance(key, "DONE"));
        webhook(toss.advance(key, "WAITING_FOR_DEPOSIT"));
        assertEquals(List.of(PaymentOutcome.CONTRADICTED), states());
        assertEquals(PaymentGroup.NEEDS_OPERATOR, confirm(key));
        webhook(toss.advance(key, "DONE"));
        assertEquals(500, gold());
    }

    @Test
    void eachPartialCancellationTakesItsShareOnce() {
        String key = authenticate("DONE");
        confirm(key);
        TossGateway.Payment first = toss.cancelPart(key, "3430");
        webhook(first);
        webhook(first);
        assertEquals(350, gold());
        webhook(toss.cancelPart(key, "900"));
        webhook(first);
        assertEquals(92, gold());
        webhook(toss.cancelPart(key, "0"));
        assertEquals(0, gold());
        assertEquals(List.of(PaymentOutcome.APPROVED), states());
    }

    @ParameterizedTest
    @CsvSource({"200, 2.00, 0.50, 125", "199, 1.99, 0.99, 249", "999, 9.99, 6.99, 350"})
    void aPartialCancellationOfDollarsCountsTheirCents(long cents, BigDecimal dollars, String balance, long gold) {
        jdbc.sql("UPDATE orders SET currency = 'USD', amount = ? WHERE id = ?").params(cents, order).update();
        String key = authenticate("DONE");
        assertEquals(dollars, toss.payments.get(key).totalAmount());
        assertEquals(PaymentGroup.PAID, confirm(key));
        webhook(toss.cancelPart(key, balance));
        assertEquals(gold, gold());
        webhook(toss.cancelPart(key, "0.00"));
        assertEquals(0, gold());
    }

    @Test
    void aPartialCancellationRecordsALostReplyFirst() {
        String key = authenticate("DONE");
        toss.losesReplies = true;
        assertEquals(PaymentGroup.WAIT, confirm(key));
        toss.losesReplies = false;
        webhook(toss.cancelPart(key, "3430"));
        assertEquals(350, gold());
    }

    @Test
    void aPartialCancellationFailsUntilItsPurchaseIsGranted() {
        String key = authenticate("DONE");
        TossGateway.Payment early = toss.cancelPart(key, "3430");
        assertThrows(HttpServerErrorException.ServiceUnavailable.class, () -> webhook(early));
        assertEquals(PaymentGroup.PAID, confirm(key));
        webhook(early);
        assertEquals(350, gold());
    }

    @Test
    void aRefundClosesAChargeThatWasNotRecorded() {
        String key = authenticate("DONE");
        jdbc.sql("ALTER TABLE wallet ADD CONSTRAINT broken CHECK (player <> " + player + ")").update();
        assertThrows(RuntimeException.class, () -> pay(key));
        jdbc.sql("ALTER TABLE wallet DROP CONSTRAINT broken").update();
        webhook(toss.advance(key, "CANCELED"));
        sweepAfter(Duration.ofMinutes(5));
        assertEquals(List.of(PaymentOutcome.CLOSED), states());
        assertEquals(false, jdbc.sql("SELECT paid FROM orders WHERE id = ?").param(order).query(Boolean.class).single());
        assertEquals(0, gold());
    }

    static IntStream seeds() {
        return IntStream.range(0, Integer.getInteger("toss.seeds", 20));
    }

    /** A buyer tries cards and accounts through an unreliable gateway, and then never returns. */
    @ParameterizedTest
    @MethodSource("seeds")
    void everyAttemptEnds(int seed) {
        var random = new Random(seed);
        var keys = new ArrayList<String>();
        // A window stays open after another one has paid the order.
        for (PaymentWindows.Window window : Stream.generate(this::openWindow).limit(1 + random.nextInt(5)).toList()) {
            if (keys.isEmpty() || random.nextInt(3) > 0) {
                String nextStatus = List.of("DONE", "ABORTED", "WAITING_FOR_DEPOSIT").get(random.nextInt(3));
                keys.add(0, toss.authenticate(window, nextStatus));
            }
            visitUnreliably(keys.get(0), random);
        }
        toss.postError = null;
        toss.losesReplies = false;
        toss.requests.set(0);
        List<String> charged = charges();
        for (int day = 0; day < 5; day++) {
            sweepAfter(Duration.ofDays(1));
        }
        assertEquals(charged, charges(), "the charges after the buyer left");
        assertTrue(toss.requests.get() <= 5, toss.requests + " requests");
        assertTrue(List.of(PaymentOutcome.APPROVED, PaymentOutcome.FAILED).containsAll(states()), states().toString());
        if (charged.isEmpty()) {
            assertPayable();
        }
        assertEquals(1, charges().size());
        assertEquals(500, gold());
        webhook(toss.advance(charges().get(0), "CANCELED"));
        assertEquals(0, gold());
    }

    private void visitUnreliably(String key, Random random) {
        toss.losesReplies = random.nextInt(4) == 0;
        toss.postError = switch (random.nextInt(4)) {
            case 0 -> TossMock.error(429, "HTTP_429");
            case 1 -> TossMock.error(400, "PROVIDER_ERROR");
            default -> null;
        };
        List<String> before = charges();
        confirm(key);
        if (toss.payments.get(key).status().equals("WAITING_FOR_DEPOSIT") && random.nextInt(3) == 0) {
            toss.advance(key, "DONE");
        }
        sweepAfter(Duration.ofMinutes(random.nextInt(20)));
        assertTrue(List.of(before, List.of(key)).contains(charges()), "only the buyer's latest choice is charged");
    }

    private void assertPayable() {
        assertEquals(0, gold());
        String key = authenticate("DONE");
        assertEquals(PaymentGroup.PAID, confirm(key));
        assertEquals(List.of(key), charges());
        assertEquals(500, gold());
    }

    private List<String> charges() {
        return toss.payments.values().stream().filter(payment -> windows.contains(payment.orderId()) && payment.status().equals("DONE"))
            .map(TossGateway.Payment::paymentKey).toList();
    }

    private void pass(Duration time) {
        jdbc.sql("UPDATE ledger.payment_attempt SET started_at_ms = started_at_ms - :ms, resend_until_ms = resend_until_ms - :ms")
            .param("ms", time.toMillis()).update();
    }

    private void sweepAfter(Duration time) {
        pass(time);
        checkout.finishAbandoned(Duration.ofMinutes(5));
    }

    private PaymentWindows.Window openWindow() {
        var window = http.post().uri("/orders/{order}/windows", order).retrieve().body(PaymentWindows.Window.class);
        windows.add(window.orderId());
        return window;
    }

    private String authenticate(String nextStatus) {
        PaymentWindows.Window window = openWindow();
        return toss.authenticate(window, nextStatus);
    }

    private String windowOf(String key) {
        return toss.payments.get(key).orderId();
    }

    private void pay(String key) {
        checkout.pay(order, new TossGateway.Authentication(windowOf(key), key).toData());
    }

    private PaymentGroup confirm(String key) {
        return visit(key).group();
    }

    private Shop.Page visit(String key) {
        return visit(windowOf(key), key);
    }

    private Shop.Page visit(String window, String key) {
        return http.get().uri("/success?orderId={window}&paymentKey={key}&amount=1", window, key).retrieve().body(Shop.Page.class);
    }

    private void webhook(TossGateway.Payment payment) {
        http.post().uri("/webhook").body(Map.of("eventType", "PAYMENT_STATUS_CHANGED", "data", payment)).retrieve().toBodilessEntity();
    }

    private List<PaymentOutcome> states() {
        return checkout.attempts(order).stream().map(PaymentAttempt::state).toList();
    }

    private long gold() {
        return jdbc.sql("SELECT coalesce(sum(balance), 0) FROM wallet WHERE player = ?").param(player).query(Long.class).single();
    }
}
