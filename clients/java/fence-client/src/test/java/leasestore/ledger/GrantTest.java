package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.zaxxer.hikari.HikariDataSource;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import leasestore.client.FenceClient;
import leasestore.client.LeaseHeldException;
import leasestore.client.StoreUnavailableException;
import leasestore.client.TestStore;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class GrantTest extends WalletFixture {
    private static final String EVENT = "추석-출석-2026";

    @Test
    void aPurchaseIsGrantedReadAndRefundedOnce() {
        var items = Map.of("gold", Long.MAX_VALUE, "a \"b\", \\", 2L);
        var metadata = Map.of("note", "'); {\"?\"} NULL 😀");
        Grant purchase = Grant.of(player, EVENT).items(items).sourceKey("store:1").metadata("note", metadata.get("note"));
        assertEquals(Optional.empty(), ledger.get(player, EVENT));

        GrantResult first = ledger.grant(purchase);
        assertEquals(new GrantResult(GrantResult.Outcome.APPLIED, first.claimId(), Delivery.WALLET, items, true), first);
        assertEquals(new GrantResult(GrantResult.Outcome.REPLAYED, first.claimId(), null, Map.of(), true), ledger.grant(purchase));
        Reward stored = ledger.get(player, EVENT).orElseThrow();
        assertEquals(new Reward(Reward.Status.GRANTED, Long.toString(player), EVENT, first.claimId(), items, Map.of(), Map.of(), Map.of(),
            "store:1", metadata, stored.grantedAt(), Delivery.WALLET, null), stored);
        assertEquals("source_key", assertThrows(ConflictException.class, () -> ledger.grant(gold(player, "pack-2").sourceKey("store:1"))).constraint());

        var emptied = Map.of("gold", 0L, "a \"b\", \\", 0L);
        assertEquals(new VoidResult(VoidResult.Outcome.REVERSED, Long.toString(player), EVENT, List.of(EVENT), 2, Delivery.WALLET, emptied, Map.of(), null),
            ledger.voidSource("store:1", "refund"));
        assertEquals(VoidResult.Outcome.VOIDED, ledger.voidSource("store:1", "refund").outcome());
        assertEquals(GrantResult.Outcome.VOIDED, ledger.grant(purchase).outcome());
        assertEquals(0, totalGold());
    }

    @Test
    void aVoidCanComeFirst() {
        assertEquals(new VoidResult(VoidResult.Outcome.VOIDED, null, null, List.of(), 0, null, Map.of(), Map.of(), null), ledger.voidEvent(player, EVENT, "cheat"));
        assertEquals(new GrantResult(GrantResult.Outcome.VOIDED, null, null, Map.of(), true), ledger.grant(gold(player, EVENT)));
        assertEquals(Optional.of(new Reward(Reward.Status.VOIDED, null, null, null, Map.of(), Map.of(), Map.of(), Map.of(), null, Map.of(),
            null, null, "cheat")), ledger.get(player, EVENT));
    }

    @Test
    void aRejectedGrantStoresNothingAndARejectedReversalIsADeadLetter() {
        assertEquals("blessed", assertThrows(WalletRejectedException.class, () -> ledger.grant(gold(player, EVENT).item("cursed", 1))).constraint());
        assertTrue(ledger.grant(gold(player, EVENT)).applied());
        sql("UPDATE wallet SET balance = 1 WHERE player = ?", player);
        VoidResult result = ledger.voidEvent(player, EVENT, "refund");
        assertEquals(Delivery.DEAD_LETTER, result.delivery());
        assertTrue(result.problem().contains("wallet_balance_check"));
    }

    @Test
    void invalidGrantsAreRefused() {
        String random = UUID.randomUUID().toString();
        for (String event : Arrays.asList("quest-undefined", "quest:NaN", "purchase:", "quest-null", "", "a\0", "a\n", "a\ud800", random, null)) {
            assertThrows(IllegalArgumentException.class, () -> ledger.grant(gold(player, event)), event);
        }
        Grant empty = Grant.of(player, EVENT);
        for (Grant grant : List.of(empty, empty.item("gold", 0), empty.item("gold", -1), Grant.of("", EVENT).item("gold", 1))) {
            assertThrows(IllegalArgumentException.class, () -> ledger.grant(grant));
        }
        assertThrows(IllegalArgumentException.class, () -> ledger.voidSource("store:null", "refund"));
        assertTrue(ledger.grant(gold(player, random).allowRandomLook()).applied());
    }

    @Test
    void aTransactionGrantsAndVoids() {
        Grant pass = gold(player, EVENT).sourceKey("pass:1").sourceOnce(false).metadata("tier", "1");
        assertThrows(ArithmeticException.class, () -> ledger.transaction(Ledger.playerLease(player), tx -> {
            assertTrue(tx.grant(pass).fenced());
            assertFalse(ledger.grant(pass).applied());
            throw new ArithmeticException();
        }));
        ledger.withoutLease(tx -> {
            assertEquals(Map.of("gold", 500L), tx.grant(pass).balances());
            assertFalse(tx.grant(gold(player, "tier-2").sourceKey("pass:1").sourceOnce(false)).fenced());
            assertEquals(Map.of("tier", "1"), tx.get(player, EVENT).orElseThrow().metadata());
            return tx.voidEvent(player, EVENT, "mistake");
        });
        assertEquals(500, totalGold());
    }

    @Test
    void aLedgerWithoutAStorePaysOnce() {
        Ledger alone = Ledger.withoutStore(pool).schema(schema.name());
        var results = startEach(20, unused -> alone.grant(gold(player, EVENT))).stream().map(CompletableFuture::join).toList();
        assertEquals(1, results.stream().filter(GrantResult::applied).count());
        assertTrue(results.stream().noneMatch(GrantResult::fenced));
        assertEquals(500, totalGold());
        assertThrows(IllegalStateException.class, () -> alone.transaction("name", tx -> null));
    }

    @Test
    void anOutageFailsOrOpensWithoutUsingUpTheWait() {
        TestStore stopped = TestStore.start();
        try (var cutOff = FenceClient.builder(stopped.address()).operationTimeout(Duration.ofMillis(300)).build()) {
            stopped.close();
            Ledger closed = Ledger.create(cutOff, pool).schema(schema.name()).waitUpTo(Duration.ofHours(1));
            startEach(200, id -> closed.grant(gold(id, EVENT))).forEach(call -> assertFails(StoreUnavailableException.class, call));
            assertFalse(closed.whenStoreUnavailable(WhenStoreUnavailable.GRANT_UNFENCED).grant(gold(player, EVENT)).fenced());
        }
        assertFalse(ledger.grant(gold(player, EVENT)).applied());
        assertEquals(500, totalGold());
    }

    @Test
    void aHeldLeaseIsNotAnOutage() {
        Ledger open = ledger.whenStoreUnavailable(WhenStoreUnavailable.GRANT_UNFENCED).waitUpTo(Duration.ZERO);
        client.lease(Ledger.playerLease(player)).run(lease -> assertThrows(LeaseHeldException.class, () -> open.grant(gold(player, EVENT))));
    }

    @ParameterizedTest
    @CsvSource({"false, READ_COMMITTED", "false, SERIALIZABLE", "true, REPEATABLE_READ"})
    void anyPoolSettingsWork(boolean autoCommit, String isolation) {
        try (var other = newPool(1)) {
            other.setAutoCommit(autoCommit);
            other.setTransactionIsolation("TRANSACTION_" + isolation);
            Ledger tested = Ledger.create(client, other).schema(schema.name());
            assertEquals(!isolation.equals("READ_COMMITTED"), logOf(() -> tested.grant(gold(player, EVENT))).contains("isolation level"));
            assertEquals(500, totalGold());
            assertThrows(IllegalArgumentException.class, () -> tested.voidEvent(player, "", "refund"));
            tested.voidEvent(player, EVENT, "refund");
            assertEquals(0, totalGold());
        }
    }

    /** Both connections share one server connection, on which the driver's statement names would collide. */
    @Test
    @EnabledIfEnvironmentVariable(named = "PGBOUNCER_URL", matches = ".+")
    void pgBouncerNeedsNoOptions() {
        for (long id : List.of(player, player + 1)) {
            try (var pooled = new HikariDataSource()) {
                pooled.setJdbcUrl(Databases.urlOf(System.getenv("PGBOUNCER_URL"), database));
                pooled.setMaximumPoolSize(1);
                Ledger tested = Ledger.create(client, pooled).schema(schema.name());
                for (int quest = 0; quest < 8; quest++) {
                    assertTrue(tested.grant(gold(id, "quest-" + quest)).applied());
                    assertEquals(1, tested.voidEvent(id, "quest-" + quest, "refund").reversals());
                    assertEquals(Reward.Status.VOIDED, tested.get(id, "quest-" + quest).orElseThrow().status());
                }
            }
        }
    }
}
