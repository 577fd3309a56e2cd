package com.example.rewards;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.util.Map;
import leasestore.junit.LeaseStoreExtension;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import org.springframework.transaction.annotation.Transactional;

@SpringBootTest
class RewardsTest {
    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    @DynamicPropertySource
    static void useTestServers(DynamicPropertyRegistry properties) {
        properties.add("lease-store.addresses", STORE::address);
        properties.add("spring.datasource.url", () -> "${TEST_JDBC_URL:jdbc:postgresql://127.0.0.1/game_test}");
    }

    @Test
    @Transactional // rolls back, so that the test can run again
    void aRewardIsPaidOnce(@Autowired Rewards rewards) {
        assertEquals(Map.of("gold", 500L), rewards.grant(42, "s34:rank-3").balances());
        assertFalse(rewards.grant(42, "s34:rank-3").applied());
    }
}
