package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;

/** What did not reach the wallet is not reported as done. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class RefundTest extends WalletFixture {
    private final String key = "store:" + player;

    @Test
    void aBrokenWalletFailsTheRefundUntilItIsRepaired() {
        ledger.grant(gold(player, "pack-1").sourceKey(key));
        sql("ALTER TABLE wallet RENAME balance TO renamed");
        try {
            var error = assertThrows(SchemaException.class, () -> ledger.voidSource(key, "refund"));
            assertTrue(error.getMessage().contains("balance"), error.getMessage());
            assertThrows(SchemaException.class, () -> ledger.withoutLease(tx -> tx.voidSource(key, "refund")));
        } finally {
            sql("ALTER TABLE wallet RENAME renamed TO balance");
        }
        assertEquals(VoidResult.Outcome.REVERSED, ledger.voidSource(key, "refund").outcome());
        assertEquals(0, totalGold());
    }

    @Test
    void whatIsOwedIsReturnedLoggedAndCounted() {
        var reported = new ArrayList<Map<String, Long>>();
        Ledger observed = ledger.listener(new LedgerListener() {
            @Override
            public void onOwed(Map<String, Long> owed) {
                reported.add(owed);
            }
        });
        ledger.grant(gold(player, "pack-1").item("gem", 3).sourceKey(key));
        sql("UPDATE wallet SET balance = 100 WHERE player = ? AND item = 'gold'", player);
        var owed = Map.of("gold", 500L);
        String log = logOf(() -> assertEquals(owed, observed.voidSource(key, "refund").owed()));
        assertTrue(log.contains(key + " left {gold=500} owed"), log);
        assertEquals(owed, observed.withoutLease(tx -> tx.voidEvent(player, "pack-1", "refund")).owed());
        assertEquals(owed, observed.get(player, "pack-1").orElseThrow().owed());
        assertEquals(List.of(owed, owed), reported);
        assertEquals(100, totalGold());
    }

    @Test
    void aDebtIsReportedAndCollectedWithOneStatementEach() {
        var trips = new AtomicInteger();
        Ledger counted = Ledger.withoutStore(CheckoutTest.counting(DataSource.class, pool, trips)).schema(schema.name());
        counted.grant(gold(player, "pack-1").sourceKey(key));
        sql("UPDATE wallet SET balance = 100 WHERE player = ?", player);
        var owed = Map.of("gold", 500L);
        trips.set(0);
        assertEquals(owed, counted.voidSource(key, "refund").owed());
        assertEquals(owed, counted.get(player, "pack-1").orElseThrow().owed());
        assertEquals(owed, counted.withoutLease(tx -> tx.getPurchase(key)).orElseThrow().owed());
        assertEquals(owed, counted.retryOwed(player, "pack-1").owed());
        // The transaction adds its first statement, its last one, and the commit.
        assertEquals(4 + 3, trips.get());

        ledger.grant(gold(player, "gift"));
        assertEquals(new RetryResult(RetryResult.Outcome.RETRIED, Long.toString(player), "pack-1", List.of(), 1, Delivery.WALLET,
            Map.of("gold", 100L), Map.of(), null), ledger.withoutLease(tx -> tx.retryOwed(key)));
    }

    @Test
    void aRefundNamesItsPlayerAndTheEventsThatItReversed() {
        ledger.grant(gold(player, "tier-1").item("gem", 3).sourceKey(key).sourceOnce(false));
        ledger.grant(gold(player, "tier-2").sourceKey(key).sourceOnce(false));
        VoidResult first = ledger.withoutLease(tx -> tx.voidSource(key, "refund"));
        VoidResult repeat = ledger.voidSource(key, "refund");
        assertEquals(List.of(Long.toString(player), "tier-1", List.of("tier-1", "tier-2")), List.of(first.player(), first.event(), first.events()));
        assertEquals(List.of(Long.toString(player), "tier-1", List.of()), List.of(repeat.player(), repeat.event(), repeat.events()));

        ledger.grant(gold(player, "pack-1").sourceKey(key + ":pack"));
        PartialRefundResult whole = ledger.refundPart(key + ":pack", 100, 100, "refund");
        assertEquals(List.of(Long.toString(player), "pack-1", List.of("pack-1")), List.of(whole.player(), whole.event(), whole.events()));
        assertEquals(0, totalGold());
    }

    @Test
    void aRepeatedRefundDiffersFromAMistypedKey() {
        ledger.grant(gold(player, "pack-1").sourceKey(key));
        assertTrue(ledger.voidSource(key, "refund").wasGranted());
        assertTrue(ledger.voidSource(key, "refund").wasGranted());
        assertFalse(ledger.voidSource(key + "x", "refund").wasGranted());
        assertFalse(ledger.voidSource(key + "x", "refund").wasGranted());
        assertEquals(0, totalGold());
    }
}
