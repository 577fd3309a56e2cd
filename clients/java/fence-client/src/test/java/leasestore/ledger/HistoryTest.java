package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.stream.IntStream;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class HistoryTest extends LedgerFixture {
    @BeforeAll
    static void keepBalances() {
        ledger.keepBalances();
    }

    @Test
    void entriesAreNewestFirstAndAddUpToTheBalances() {
        UUID player = UUID.randomUUID();
        long pack = ledger.grant(Grant.of(player, "pack").item("gold", 500).sourceKey("pi_1")).claimId();
        ledger.spend(Spend.of(player, "shop:1").cost("gold", 100).item("sword", 1));
        ledger.voidSource("pi_1", "refunded");
        ledger.grant(WalletFixture.gold(1, "of-another-player"));

        HistoryPage page = ledger.history(History.of(player));
        assertEquals(List.of("pack gold -500", "shop:1 sword 1", "shop:1 gold -100", "pack gold 500"), summaries(page));
        assertNull(page.next());
        HistoryEntry reversal = page.entries().get(0);
        assertEquals(pack, reversal.reverses());
        assertEquals("refunded", reversal.reason());
        assertTrue(Duration.between(reversal.recordedAt(), Instant.now()).abs().toMinutes() < 5);
        HistoryEntry grant = page.entries().get(3);
        Instant grantedAt = ledger.get(player, "pack").orElseThrow().grantedAt();
        assertEquals(new HistoryEntry(pack, EntryKind.GRANT, "pack", "gold", 500, grantedAt, null, null), grant);
        assertEquals(-100, ledger.balances(player).get("gold"));
    }

    @Test
    void pagesHaveEveryEntryOnceWhileNewOnesArrive() {
        ledger.withoutLease(tx -> IntStream.range(0, 120).mapToObj(day -> tx.grant(WalletFixture.gold(2, "login-" + day))).toList());
        assertEquals(100, ledger.history(History.of(2)).entries().size());
        var events = new ArrayList<String>();
        var sizes = new ArrayList<Integer>();
        Long next = null;
        do {
            HistoryPage page = ledger.history(History.of(2).limit(40).before(next));
            page.entries().forEach(entry -> events.add(0, entry.event()));
            sizes.add(page.entries().size());
            ledger.grant(WalletFixture.gold(2, "late-" + sizes.size()));
            next = page.next();
        } while (next != null);
        assertEquals(List.of(40, 40, 40), sizes);
        assertEquals(IntStream.range(0, 120).mapToObj(day -> "login-" + day).toList(), events);
    }

    @Test
    void aTransactionReadsItsOwnEntries() {
        assertThrows(IllegalStateException.class, () -> ledger.playerTransaction(3, tx -> {
            tx.grant(WalletFixture.gold(3, "quest"));
            assertEquals(List.of("quest gold 500"), summaries(tx.history(History.of(3))));
            assertEquals(List.of("quest gold 500"), summaries(ledger.history(History.of(3))));
            throw new IllegalStateException("roll back");
        }));
        assertEquals(new HistoryPage(List.of(), null), ledger.history(History.of(3)));
    }

    @Test
    void aWorkerNeedsNoPrivilegeOnTables() {
        String role = "worker_" + UUID.randomUUID().toString().replace("-", "");
        ledger.withoutLease(tx -> tx.update("CREATE ROLE %1$s; GRANT USAGE ON SCHEMA %2$s TO %1$s; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA %2$s TO %1$s"
            .formatted(role, schema.quoted())));
        try (var workers = newPool(1)) {
            workers.setConnectionInitSql("SET ROLE " + role);
            Ledger worker = Ledger.withoutStore(workers).schema(schema.name());
            worker.grant(WalletFixture.gold(4, "quest"));
            assertEquals(List.of("quest gold 500"), summaries(worker.history(History.of(4))));
        } finally {
            sql("DROP OWNED BY " + role + "; DROP ROLE " + role);
        }
    }

    @Test
    void badArgumentsAreRefused() {
        assertThrows(IllegalArgumentException.class, () -> History.of(5).limit(0));
        assertThrows(IllegalArgumentException.class, () -> History.of(5).limit(501));
        assertThrows(IllegalArgumentException.class, () -> History.of(5).before(-1L));
        assertThrows(IllegalArgumentException.class, () -> History.of((String) null));
        assertThrows(IllegalArgumentException.class, () -> ledger.history(History.of("undefined")));
    }

    private static List<String> summaries(HistoryPage page) {
        return page.entries().stream().map(entry -> entry.event() + " " + entry.item() + " " + entry.amount()).toList();
    }
}
