package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class KeptBalancesTest extends LedgerFixture {
    @BeforeAll
    static void keepBalances() {
        ledger.keepBalances();
        ledger.keepBalances();
    }

    @Test
    void moreCallersThanConnectionsNeitherOverdrawNorLoseABalance() {
        var calls = IntStream.range(0, 64).mapToObj(order -> WalletFixture.start(() -> buy(100 + order % 8, order))).toList();
        assertEquals(8 * 5, calls.stream().filter(CompletableFuture::join).count());
        for (long player = 100; player < 108; player++) {
            assertEquals(Map.of("gold", 0L, "sword", 5L), ledger.balances(player));
        }
    }

    private static boolean buy(long player, int order) {
        ledger.grant(WalletFixture.gold(player, "quest"));
        try {
            return ledger.spend(Spend.of(player, "shop:" + order).cost("gold", 100).item("sword", 1)).applied();
        } catch (InsufficientBalanceException refused) {
            return false;
        }
    }

    @Test
    void aSharedStatementTellsASplitFromItemsOfThatName() throws SQLException {
        var group = Stream.of(
            Grant.of(9, "pack").item("split", 30).item("balances", 500).request,
            Spend.of(9, "shop:1").costInOrder(100, "split", "balances").request,
            Spend.of(9, "shop:2").cost("balances", 1).request).map(request -> new GrantQueue.Request(request, null, 0)).toList();
        try (var connection = new Autocommit(ledger.database())) {
            var results = connection.run(RewardCalls.grantMany(group)).stream().map(reply -> reply.result().spend()).toList();
            assertEquals(List.of(Map.of("split", 30L, "balances", 500L), Map.of("split", 0L, "balances", 430L), Map.of("balances", 429L)),
                results.stream().map(SpendResult::balances).toList());
            assertEquals(List.of(Map.of(), Map.of("split", 30L, "balances", 70L), Map.of()), results.stream().map(SpendResult::split).toList());
        }
    }

    @Test
    void aRefundLeavesADebtUnderEverySpelling() {
        UUID player = UUID.randomUUID();
        ledger.grant(Grant.of(player, "pack").item("gold", 500).sourceKey("pi_1"));
        ledger.spend(Spend.of(player.toString().toUpperCase(), "shop:1").cost("gold", 100));
        ledger.voidSource("pi_1", "refunded");
        assertEquals(Map.of("gold", -100L), ledger.balances(player));
        assertThrows(IllegalArgumentException.class, () -> ledger.balances("undefined"));
    }

    @Test
    void aTransactionReadsItsOwnChanges() {
        assertThrows(IllegalStateException.class, () -> ledger.playerTransaction(7, tx -> {
            tx.grant(WalletFixture.gold(7, "quest"));
            assertEquals(Map.of("gold", 500L), tx.balances(7));
            assertEquals(Map.of("gold", 500L), ledger.balances(7));
            throw new IllegalStateException("roll back");
        }));
        assertEquals(Map.of(), ledger.balances(7));
    }

    @Test
    void keptBalancesNeedNoGuard() {
        assertEquals(Optional.empty(), ledger.walletGuardProblem());
    }

    @Test
    void aNewLedgerNeedsAChoiceAndCreditsItsOutboxOnlyOnRequest() {
        var other = new Schema("late-" + UUID.randomUUID());
        Ledger late = Ledger.withoutStore(pool).schema(other.name());
        late.installSchema();
        try {
            String refusal = assertThrows(SchemaException.class, () -> late.grant(WalletFixture.gold(7, "quest"))).getMessage();
            assertTrue(refusal.matches(".*keepBalances.*ledger_set_wallet.*useOutbox.*"), refusal);
            late.useOutbox();
            assertTrue(late.grant(WalletFixture.gold(7, "quest")).applied());
            assertTrue(assertThrows(SchemaException.class, late::keepBalances).getMessage().contains("already has claims"));
            assertThrows(SchemaException.class, () -> late.balances(7));
            late.keepBalancesAndCreditPending();
            assertEquals(Map.of("gold", 500L), late.balances(7));
            assertTrue(assertThrows(SchemaException.class, late::useOutbox).getMessage().contains("keeps balances"));
        } finally {
            sql("DROP SCHEMA " + other.quoted() + " CASCADE");
        }
    }
}
