package com.example.rewards;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.data.jpa.test.autoconfigure.DataJpaTest;
import org.springframework.boot.jdbc.test.autoconfigure.AutoConfigureTestDatabase;
import org.springframework.context.annotation.Import;

@DataJpaTest(properties = "spring.datasource.url=${TEST_JDBC_URL:jdbc:postgresql://127.0.0.1/rewards_test}")
@AutoConfigureTestDatabase(replace = AutoConfigureTestDatabase.Replace.NONE)
@Import(Shop.class)
class RewardsTest {
    @Test
    void aRetriedSaleIsChargedOnce(@Autowired Shop shop) {
        shop.reward(42, "s34:rank-3");
        shop.sellSword(42, "order-1");
        shop.sellSword(42, "order-1");
        assertEquals(300, shop.sellSword(42, "order-2").balances().get("gold"));
    }
}
