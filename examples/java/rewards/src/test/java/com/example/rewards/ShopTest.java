package com.example.rewards;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Map;
import java.util.stream.Collectors;
import javax.sql.DataSource;
import leasestore.client.FenceClient;
import leasestore.client.LeaseLostException;
import leasestore.junit.LeaseStoreExtension;
import leasestore.ledger.ClaimVoidedException;
import leasestore.ledger.Grant;
import leasestore.ledger.GrantResult;
import leasestore.ledger.InsufficientBalanceException;
import leasestore.ledger.Ledger;
import leasestore.spring.Leases;
import leasestore.spring.WithLease;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.boot.health.contributor.Status;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Import;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import org.springframework.test.context.jdbc.Sql;
import org.springframework.transaction.annotation.Transactional;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
@SpringBootTest
@Import(ShopTest.Unfenced.class)
@Sql(statements = {"SELECT ledger.ledger_clear_for_test('rewards_test')", "TRUNCATE wallet"})
class ShopTest {
    static class Unfenced {
        @WithLease(name = "lock:unfenced")
        @Transactional
        public void writeAndEndTheLease(JdbcClient jdbc) {
            jdbc.sql("CREATE TABLE unfenced ()").update();
            Leases.current().close();
        }
    }

    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    @DynamicPropertySource
    static void useTestServers(DynamicPropertyRegistry properties) {
        properties.add("lease-store.addresses", STORE::address);
        properties.add("spring.datasource.url", () -> "${TEST_JDBC_URL:jdbc:postgresql://127.0.0.1/rewards_test}");
    }

    /** The second run needs the empty ledger. */
    @RepeatedTest(2)
    void aSwordAndItsPriceMoveTogether(@Autowired Shop shop, @Autowired Wallets wallets) {
        assertEquals("gold", assertThrows(InsufficientBalanceException.class, () -> shop.sellSword(43, "order-1")).item());
        shop.reward(43, "s34:rank-3");
        assertTrue(shop.sellSword(43, "order-1").applied());
        assertFalse(shop.sellSword(43, "order-1").applied());
        assertEquals(Map.of("gold", 400L, "sword", 1L), balances(wallets));
        shop.takeBack(43, "order-1");
        assertThrows(ClaimVoidedException.class, () -> shop.sellSword(43, "order-1"));
        assertEquals(Map.of("gold", 500L, "sword", 0L), balances(wallets));
        assertEquals(5, shop.history(43, null).entries().size());
    }

    @Test
    void theApplicationWritesEverythingButTheBalance(@Autowired Shop shop, @Autowired Equipment equipment, @Autowired JdbcClient jdbc) {
        shop.purchase(43, "pi_1", Map.of("sword", 1L));
        equipment.equip(43, "sword");
        assertTrue(jdbc.sql("SELECT equipped FROM wallet").query(Boolean.class).single());
        equipment.unequip(43, "sword");
        assertThrows(DataAccessException.class, () -> jdbc.sql("UPDATE wallet SET balance = 2").update());
        assertEquals(Map.of("balance", 1L, "equipped", false), jdbc.sql("SELECT balance, equipped FROM wallet").query().singleRow());
    }

    @Test
    void aTransactionWhoseLeaseHasEndedRollsBack(@Autowired Unfenced unfenced, @Autowired JdbcClient jdbc) {
        assertThrows(LeaseLostException.class, () -> unfenced.writeAndEndTheLease(jdbc));
        assertEquals(0, jdbc.sql("SELECT count(*) FROM pg_tables WHERE tablename = 'unfenced'").query(Integer.class).single());
    }

    @Test
    void theReadmesGrantPaysOnce(@Autowired Ledger ledger, @Autowired Wallets wallets) {
        for (int delivery = 0; delivery < 2; delivery++) {
            ledger.grant(Grant.of(42, "s34:rank-3").item("gold", 500));
        }
        assertEquals(Map.of("gold", 500L), balances(wallets));
    }

    @Test
    void plainJavaPaysOnceToo(@Autowired DataSource database) {
        String addresses = STORE.address();
        try (FenceClient client = FenceClient.connect(addresses)) {
            var rewards = new PlainRewards(client, database);
            assertTrue(rewards.grant(44, "s34:player-44:rank-3"));
            assertFalse(rewards.grant(44, "s34:player-44:rank-3"));
        }
    }

    @Test
    void aRefundCancelsItsPurchaseInEitherOrder(@Autowired Shop shop, @Autowired JdbcClient jdbc) {
        var items = Map.of("gems", 5L, "gold", 200L);
        assertEquals(items, shop.purchase(45, "pi_1", items).balances());
        assertEquals(2, shop.refund("pi_1").reversals());
        assertEquals(0, shop.refund("pi_2").reversals());
        assertEquals(GrantResult.Outcome.VOIDED, shop.purchase(45, "pi_2", items).outcome());
        assertEquals(0, jdbc.sql("SELECT sum(balance) FROM wallet WHERE player = 45").query(Long.class).single());
    }

    @Test
    void theStoreIsHealthy(@Autowired HealthIndicator leaseStoreHealthIndicator) {
        assertEquals(Status.UP, leaseStoreHealthIndicator.health().getStatus());
    }

    private static Map<String, Long> balances(Wallets wallets) {
        return wallets.findAll().stream().collect(Collectors.toMap(wallet -> wallet.key.item(), wallet -> wallet.balance));
    }
}
