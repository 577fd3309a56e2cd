package com.example.toss;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import leasestore.client.TestStore;
import leasestore.ledger.Checkout;
import leasestore.ledger.GatewayReply;
import leasestore.ledger.PaymentAttempt;
import leasestore.ledger.PaymentOutcome;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.springframework.boot.SpringApplication;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.web.client.RestClient;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class ShopTest {
    private static TestStore store;
    private static TossMock toss;
    private static ConfigurableApplicationContext shop;
    private static long players;

    private final long player = ++players;
    private final String order = "order-" + player;
    private final JdbcClient jdbc = shop.getBean(JdbcClient.class);
    private final Checkout checkout = shop.getBean(Checkout.class);
    private final RestClient http = RestClient.create("http://127.0.0.1:" + shop.getEnvironment().getProperty("local.server.port"));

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
            "--lease-store.ledger.finish-payments-every=100ms");
    }

    @AfterAll
    static void stop() {
        shop.close();
        toss.server.stop(0);
        store.close();
    }

    @BeforeEach
    void createOrder() {
        jdbc.sql("INSERT INTO orders VALUES (?, ?, 4900)").params(order, player).update();
    }

    @Test
    void aPurchaseIsGrantedOnceAndOnlyARealRefundTakesItBack() {
        assertEquals(PaymentOutcome.FAILED, confirm(toss.authenticate(order, "ABORTED")));
        String key = toss.authenticate(order, "DONE");
        assertEquals(PaymentOutcome.APPROVED, confirm(key));
        String second = toss.authenticate(order, "DONE");
        assertEquals(PaymentOutcome.APPROVED, confirm(second));
        assertEquals("IN_PROGRESS", toss.payments.get(second).status());
        webhook(new TossGateway.Payment(key, order, "CANCELED", 4900));
        assertEquals(500, gold());
        webhook(toss.advance(key, "CANCELED"));
        webhook(new TossGateway.Payment(key, order, "DONE", 4900));
        assertEquals(0, gold());
    }

    @Test
    void aWebhookConfirmsNothingButRecordsALostReply() {
        String key = toss.authenticate(order, "DONE");
        webhook(toss.payments.get(key));
        assertEquals(List.of(), states());
        toss.losesReplies = true;
        assertEquals(PaymentOutcome.UNKNOWN, confirm(key));
        assertThrows(RuntimeException.class, () -> checkout.notify(order, null, key));
        toss.losesReplies = false;
        webhook(toss.payments.get(key));
        assertEquals(500, gold());
    }

    @Test
    @Timeout(60)
    void anAbandonedPaymentIsFinishedInTheBackground() throws InterruptedException {
        toss.losesReplies = true;
        assertEquals(PaymentOutcome.UNKNOWN, confirm(toss.authenticate(order, "DONE")));
        toss.losesReplies = false;
        jdbc.sql("UPDATE ledger.payment_attempt SET started_at_ms = started_at_ms - 300000 WHERE order_id = ?").param(order).update();
        while (!states().contains(PaymentOutcome.APPROVED)) {
            Thread.sleep(20);
        }
        assertEquals(500, gold());
    }

    @Test
    void aSecondVirtualAccountCancelsTheFirst() {
        String first = toss.authenticate(order, "WAITING_FOR_DEPOSIT");
        String second = toss.authenticate(order, "WAITING_FOR_DEPOSIT");
        List.of(first, first, second).forEach(key -> assertEquals(PaymentOutcome.PENDING, confirm(key)));
        assertEquals("CANCELED", toss.payments.get(first).status());
        webhook(toss.advance(second, "DONE"));
        webhook(toss.payments.get(first));
        assertEquals(List.of(PaymentOutcome.FAILED, PaymentOutcome.APPROVED), states());
        assertEquals(500, gold());
    }

    @Test
    void anApprovalAfterACancellationIsContradicted() {
        String key = toss.authenticate(order, "WAITING_FOR_DEPOSIT");
        confirm(key);
        assertEquals(PaymentOutcome.SKIPPED, checkout.kind("topup").cancel(order).outcome());
        String attempt = checkout.cancel(order).attempt().attemptId();
        assertEquals(PaymentOutcome.CONTRADICTED, checkout.notifyResult(order, attempt, GatewayReply.approved(key, 4900)).outcome());
    }

    @Test
    void theKeyOfAnotherOrderPaysNothing() {
        assertEquals(PaymentOutcome.FAILED, confirm(toss.advance(toss.authenticate("another", "DONE"), "DONE").paymentKey()));
        assertEquals(PaymentOutcome.FAILED, confirm("no-such-key"));
    }

    @Test
    void aChargeThatCannotBeRecordedIsKeptUntilItIsClosed() {
        jdbc.sql("ALTER TABLE wallet ADD CHECK (player <> " + player + ")").update();
        assertThrows(RuntimeException.class, () -> checkout.pay(order, toss.authenticate(order, "DONE")));
        assertEquals(List.of(PaymentOutcome.UNRECORDED), states());
        assertTrue(checkout.closeUnrecorded(checkout.finishAbandoned(Duration.ZERO).get(0).attempt().attemptId(), "refunded"));
        assertEquals(List.of(PaymentOutcome.CLOSED), states());
    }

    private PaymentOutcome confirm(String key) {
        return http.get().uri("/success?orderId={order}&paymentKey={key}&amount=1", order, key).retrieve().body(PaymentOutcome.class);
    }

    private void webhook(TossGateway.Payment payment) {
        http.post().uri("/webhook").body(Map.of("eventType", "PAYMENT_STATUS_CHANGED", "data", payment)).retrieve().toBodilessEntity();
    }

    private List<PaymentOutcome> states() {
        return checkout.attempts(order).stream().map(PaymentAttempt::state).toList();
    }

    private long gold() {
        return jdbc.sql("SELECT balance FROM wallet WHERE player = ?").param(player).query(Long.class).single();
    }
}
