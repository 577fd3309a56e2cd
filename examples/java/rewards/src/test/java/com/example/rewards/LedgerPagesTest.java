package com.example.rewards;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.sql.SQLException;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import leasestore.client.FenceClient;
import leasestore.junit.LeaseStoreExtension;
import leasestore.ledger.Checkout;
import leasestore.ledger.CheckoutResult;
import leasestore.ledger.Gateway;
import leasestore.ledger.GatewayReply;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import leasestore.ledger.PaymentAttempt;
import leasestore.ledger.PaymentGroup;
import leasestore.ledger.Price;
import leasestore.ledger.Spend;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** Runs the Java code of the pages in docs/ledger. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class LedgerPagesTest {
    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    private static FenceClient client;
    private static Ledger ledger;
    private static JdbcClient jdbc;

    @BeforeAll
    static void install() {
        var database = new DriverManagerDataSource(TestDatabase.create());
        jdbc = JdbcClient.create(database);
        client = FenceClient.connect(STORE.address());
        ledger = Ledger.create(client, database);
        ledger.installSchema();
        ledger.keepBalances();
    }

    @AfterAll
    static void close() {
        client.close();
    }

    @Test
    void theRewardsSalesRefundsAndTheTransactionApplyOnce() throws SQLException {
        jdbc.sql("CREATE TABLE quest AS SELECT 42 AS player, false AS done").update();
        ledger.grant(Grant.of(42, "gift").item("free", 30).item("paid", 500));
        for (int delivery = 0; delivery < 2; delivery++) {
            ledger.grant(Grant.of(42, "s34:rank-3").item("gold", 500));
            ledger.spend(Spend.of(42, "shop:order-7").cost("gold", 100).item("sword", 1));

            var split = ledger.spend(Spend.of(42, "shop:order-8").costInOrder(100, "free", "paid")).split();
            assertEquals(Map.of("free", 30L, "paid", 70L), split);

            ledger.grant(Grant.of(42, "purchase:pi_1").item("gems", 1000).sourceKey("stripe:pi_1"));
            ledger.refundPart("stripe:pi_1", 300, 1000, "refunded");

            ledger.playerTransaction(42, tx -> {
                tx.update("UPDATE quest SET done = true WHERE player = 42");
                return tx.grant(Grant.of(42, "quest-9").item("gold", 500));
            });
            assertEquals(Map.of("gold", 900L, "sword", 1L, "free", 0L, "paid", 430L, "gems", 700L), ledger.balances(42));
        }
        ledger.voidSource("stripe:pi_1", "refunded");
        assertEquals(0, ledger.balance(42, "gems"));
        assertTrue(jdbc.sql("SELECT done FROM quest").query(Boolean.class).single());
    }

    @Test
    void thePaymentGrantsItsItems() {
        Gateway gateway = new Approving("demo", Duration.ofHours(24));
        Checkout.Pricer price = (tx, id) -> Optional.of(new Price("usd", 499));
        Checkout.Recorder record = (tx, attempt) -> tx.grant(Grant.of(43, "pack:7").item("gold", 200));
        String order = "7";
        String card = "visa";

        Checkout checkout = ledger.checkout(gateway, price, record);
        CheckoutResult result = checkout.pay(order, card);
        assertEquals(PaymentGroup.PAID, result.group());
        assertEquals(200, ledger.balance(43, "gold"));
    }

    private record Approving(String name, Duration keyLifetime) implements Gateway {
        @Override
        public GatewayReply charge(PaymentAttempt attempt) {
            return GatewayReply.approved("ch_1", attempt.amount());
        }

        @Override
        public Optional<GatewayReply> status(PaymentAttempt attempt) {
            return Optional.empty();
        }
    }
}
