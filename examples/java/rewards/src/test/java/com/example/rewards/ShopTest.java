package com.example.rewards;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import leasestore.client.FenceClient;
import leasestore.client.LeaseLostException;
import leasestore.junit.LeaseStoreExtension;
import leasestore.ledger.GrantResult;
import leasestore.spring.Leases;
import leasestore.spring.WithLease;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.boot.health.contributor.Status;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.util.function.SingletonSupplier;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
@SpringBootTest
@Import(ShopTest.Unfenced.class)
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
        properties.add("spring.datasource.url", SingletonSupplier.of(TestDatabase::create));
    }

    @Test
    void aSwordIsGrantedOnlyWithItsPrice(@Autowired Rewards rewards, @Autowired Shop shop, @Autowired JdbcClient jdbc) {
        assertThrows(IllegalStateException.class, () -> shop.buySword(43, "order-1"));
        rewards.grant(43, "s34:rank-3");
        assertTrue(shop.buySword(43, "order-1").applied());
        assertFalse(shop.buySword(43, "order-1").applied());
        shop.spend(43, 50);
        assertEquals(List.of(350L, 1L), jdbc.sql("SELECT balance FROM wallet WHERE player = 43 ORDER BY item").query(Long.class).list());
    }

    @Test
    void aTransactionWhoseLeaseHasEndedRollsBack(@Autowired Unfenced unfenced, @Autowired JdbcClient jdbc) {
        assertThrows(LeaseLostException.class, () -> unfenced.writeAndEndTheLease(jdbc));
        assertEquals(0, jdbc.sql("SELECT count(*) FROM pg_tables WHERE tablename = 'unfenced'").query(Integer.class).single());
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
    void aRefundCancelsItsPurchaseInEitherOrder(@Autowired Rewards rewards, @Autowired JdbcClient jdbc) {
        var items = Map.of("gems", 5L, "gold", 200L);
        assertEquals(items, rewards.purchase(45, "pi_1", items).balances());
        assertEquals(2, rewards.refund("pi_1").reversals());
        assertEquals(0, rewards.refund("pi_2").reversals());
        assertEquals(GrantResult.Outcome.VOIDED, rewards.purchase(45, "pi_2", items).outcome());
        assertEquals(0, jdbc.sql("SELECT sum(balance) FROM wallet WHERE player = 45").query(Long.class).single());
    }

    @Test
    void theStoreIsHealthy(@Autowired HealthIndicator leaseStoreHealthIndicator) {
        assertEquals(Status.UP, leaseStoreHealthIndicator.health().getStatus());
    }
}
