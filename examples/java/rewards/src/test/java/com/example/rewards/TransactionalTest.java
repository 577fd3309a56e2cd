package com.example.rewards;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import leasestore.junit.LeaseStoreExtension;
import leasestore.ledger.Ledger;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Import;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import org.springframework.transaction.annotation.Transactional;

/** A test's own transaction is not a caller's, so leases can follow it. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
@SpringBootTest
@Import(TransactionalTest.Facade.class)
@Transactional
class TransactionalTest {
    private static final long PLAYER = 46;

    static class Facade {
        @Transactional
        public void run(Runnable work) {
            work.run();
        }
    }

    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    @Autowired
    private Equipment equipment;

    @DynamicPropertySource
    static void useTestServers(DynamicPropertyRegistry properties) {
        properties.add("lease-store.addresses", STORE::address);
        properties.add("spring.datasource.url", () -> "${TEST_JDBC_URL:jdbc:postgresql://127.0.0.1/rewards_test}");
    }

    @BeforeEach
    void grantASword(@Autowired Shop shop) {
        shop.purchase(PLAYER, "pi_46", Map.of("sword", 1L));
    }

    @Test
    void aTestCanReadItsFixtureFirst(@Autowired Wallets wallets) {
        Wallet sword = wallets.findById(new Wallet.Key(PLAYER, "sword")).orElseThrow();
        assertEquals(1, sword.balance);
        equipment.equip(PLAYER, "sword");
        wallets.flush();
        assertTrue(sword.equipped);
        equipment.unequip(PLAYER, "sword");
        wallets.flush();
        assertFalse(sword.equipped);
    }

    @Test
    void theApplicationsTransactionsFailAsInProduction(@Autowired Facade facade, @Autowired Ledger ledger) {
        List<Executable> calls = List.of(
            () -> facade.run(() -> equipment.unequip(PLAYER, "sword")),
            () -> facade.run(() -> equipment.equip(PLAYER, "sword")),
            () -> ledger.transaction("lock:guild-1", tx -> equipment.equip(PLAYER, "sword")));
        calls.forEach(call -> assertTrue(assertThrows(IllegalStateException.class, call).getMessage().contains("outside the transaction")));
    }
}
