package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;

/** What the time limit of a player's transaction covers. {@link StoriesTest} has further cases. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class TimeLimitTest extends LedgerFixture {
    @Test
    void workThatIgnoresTheInterruptFreesItsPlayerAndCommitsNothing() {
        Ledger limited = ledger.transactionTimeout(Duration.ofMillis(300));
        var error = assertThrows(LedgerException.class, () -> limited.playerTransaction(1, tx -> {
            write(tx, "late");
            WalletFixture.start(() -> ledger.playerTransaction(1, next -> write(next, "next"))).join();
            assertThrows(LedgerException.class, () -> write(tx, "late"));
            assertThrows(LedgerException.class, () -> ledger.grant(Grant.of(2, "late").item("gold", 1)));
            return null;
        }));
        assertTrue(error.isRetryable() && error.getMessage().contains("300 ms"), error::toString);
        assertFalse(Thread.currentThread().isInterrupted());
        assertEquals(List.of(0, 1), List.of(writes("late"), writes("next")));
        assertTrue(ledger.get(2, "late").isEmpty());
    }

    @Test
    void neitherAnotherKindOfTransactionNorTheWaitForItIsLimited() throws Exception {
        Ledger limited = ledger.transactionTimeout(Duration.ofSeconds(3));
        CompletableFuture<Integer> waiter = limited.transaction("guild", tx -> {
            tx.lockPlayer(3);
            var blocked = WalletFixture.start(() -> limited.playerTransaction(3, next -> write(next, "waiter")));
            Thread.sleep(3_500);
            return blocked;
        });
        assertEquals(1, waiter.join());
    }

    @Test
    void theLimitIsBetween100MsAndADay() {
        for (Duration timeout : List.of(Duration.ofMillis(99), Duration.ofHours(25))) {
            assertThrows(IllegalArgumentException.class, () -> ledger.transactionTimeout(timeout));
        }
    }
}
