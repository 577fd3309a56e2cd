package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** A ledger call inside a ledger transaction uses that transaction. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class JoiningTest extends WalletFixture {
    private record ApprovingGateway(String name, Duration keyLifetime) implements Gateway {
        @Override
        public GatewayReply charge(PaymentAttempt attempt) {
            return GatewayReply.approved(null, attempt.amount());
        }

        @Override
        public Optional<GatewayReply> status(PaymentAttempt attempt) {
            return Optional.empty();
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void callbacksThatHoldTheWholePoolCanCallTheLedger(boolean createdSeparately) {
        try (var ten = newPool(10)) {
            Ledger outer = Ledger.create(client, ten).schema(schema.name());
            Ledger inner = createdSeparately ? Ledger.create(client, ten).schema(schema.name()) : outer;
            var entered = new AtomicInteger();
            Checkout checkout = checkout(outer, (tx, attempt) -> {
                entered.incrementAndGet();
                await(() -> entered.get() >= 10);
                long buyer = player + Long.parseLong(attempt.order()) % 3;
                inner.grant(gold(buyer, "pack-" + attempt.order()));
                assertTrue(inner.get(buyer, "pack-" + attempt.order()).isPresent());
            });
            startEach(30, id -> checkout.pay(Long.toString(id))).forEach(call -> assertTrue(call.join().recorded()));
        }
        assertEquals(30 * 500, totalGold());
    }

    @Test
    void aJoinedRefundCommitsOrRollsBackWithTheTransaction() {
        ledger.grant(gold(player, "pack-1").sourceKey("store:1"));
        assertThrows(ArithmeticException.class, () -> ledger.withoutLease(tx -> {
            assertEquals(Map.of("gold", 0L), ledger.voidSource("store:1", "refund").balances());
            throw new ArithmeticException();
        }));
        assertEquals(500, totalGold());
        ledger.transaction("lock:support", tx -> ledger.voidEvent(player, "pack-1", "refund"));
        assertEquals(0, totalGold());
    }

    @Test
    void onAnUnknownDataSourceTheFirstCallIsRefused() {
        DataSource unknown = sourceOf(pool::getConnection);
        Ledger outer = Ledger.create(client, unknown).schema(schema.name());
        for (Ledger inner : List.of(outer, Ledger.create(client, unknown).schema(schema.name()))) {
            var error = assertThrows(IllegalStateException.class, () -> outer.withoutLease(tx -> inner.grant(gold(player, "quest-1"))));
            assertTrue(error.getMessage().contains("tx.grant"));
        }
        assertEquals(0, totalGold());
    }

    /** The server's timeout exceeds the 5 s for which a takeover waits. */
    @Test
    void aBuyersTransactionOutwaitsAFrozenRecordCallback() {
        var next = new CompletableFuture<CompletableFuture<GrantResult>>();
        checkout(ledger, (tx, attempt) -> {
            tx.grant(gold(player, "pack-1"));
            if (!next.isDone()) {
                tx.update("SET LOCAL idle_in_transaction_session_timeout = '6500ms'");
                next.complete(start(() -> ledger.transaction(Ledger.playerLease(player), own -> own.grant(gold(player, "quest-1")))));
                await(next.join()::isDone);
            }
        }).pay(Long.toString(player));
        assertEquals(Map.of("gold", 500L), next.join().join().balances());
        assertEquals(1_000, totalGold());
    }

    @Test
    void aRefundWaitsForATransactionThatNamesItsPlayer() {
        ledger.grant(Grant.of(player, "quest-1").item("gold", 1_000));
        ledger.grant(gold(player, "pack-1"));
        ledger.playerTransaction(player, "lock:user-" + player, tx -> {
            long read = tx.query("SELECT balance FROM wallet WHERE player = ?", row -> row.getLong(1), player).get(0);
            var refund = start(() -> ledger.voidEvent(player, "pack-1", "refund"));
            String waiters = "SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))";
            await(() -> refund.isDone() || !tx.query(waiters, row -> null).isEmpty());
            tx.update("UPDATE wallet SET balance = ? WHERE player = ?", read - 100, player);
            return refund;
        }).join();
        assertEquals(900, totalGold());
    }

    private static Checkout checkout(Ledger owner, Checkout.Recorder record) {
        return owner.checkout(new ApprovingGateway("cards", Duration.ofDays(1)), (tx, order) -> Optional.of(new Price("EUR", 5)), record);
    }
}
