package com.example.rewards;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Map;
import javax.sql.DataSource;
import leasestore.client.FenceClient;
import leasestore.client.Lease;
import leasestore.client.LeaseLostException;
import leasestore.junit.LeaseStoreExtension;
import leasestore.ledger.Ledger;
import leasestore.ledger.StaleTokenException;
import leasestore.spring.Leases;
import leasestore.spring.WithLease;
import org.junit.jupiter.api.BeforeAll;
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

/** Needs an empty wallet table at JDBC_URL. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
@SpringBootTest
@Import(RewardsTest.Unfenced.class)
class RewardsTest {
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
    static void useTestStore(DynamicPropertyRegistry properties) {
        properties.add("lease-store.addresses", STORE::address);
    }

    @BeforeAll
    static void installTheLedger(@Autowired Ledger ledger) {
        ledger.installSchema();
    }

    @Test
    @Transactional // rolls back, so that the test can run again
    void aRewardIsPaidOnce(@Autowired Rewards rewards, @Autowired JdbcClient jdbc) {
        assertTrue(rewards.grant(42, "s34:player-42:rank-3"));
        assertFalse(rewards.grant(42, "s34:player-42:rank-3"));
        assertEquals(500, jdbc.sql("SELECT balance FROM wallet WHERE player = 42").query(Long.class).single());
    }

    @Test
    void aLateWriteIsRefused(@Autowired Rewards rewards, @Autowired Ledger ledger, @Autowired JdbcClient jdbc) {
        Lease ended = STORE.client().lease("lock:player-43").acquire();
        ended.release();
        rewards.grant(43, "s34:player-43:rank-3");
        assertEquals("credited", jdbc.sql("SELECT note FROM ledger.reward_outbox WHERE player_id = 43").query(String.class).single());
        assertThrows(StaleTokenException.class, () -> ledger.transaction(ended, tx -> null));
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
    void aRefundCancelsItsPurchaseInEitherOrder(@Autowired DataSource database, @Autowired JdbcClient jdbc) {
        var rewards = new PlainRewards(STORE.client(), database);
        var items = Map.of("gems", 5L, "gold", 200L);
        assertTrue(rewards.purchase(45, "pi_1", items));
        assertEquals(2, rewards.refund("pi_1").size());
        assertEquals(0, rewards.refund("pi_2").size());
        assertFalse(rewards.purchase(45, "pi_2", items));
        assertEquals(0, jdbc.sql("SELECT sum(balance) FROM wallet WHERE player = 45").query(Long.class).single());
    }

    @Test
    void theStoreIsHealthy(@Autowired HealthIndicator leaseStoreHealthIndicator) {
        assertEquals(Status.UP, leaseStoreHealthIndicator.health().getStatus());
    }
}
