package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import leasestore.client.FenceClient;
import leasestore.client.LeaseListener;
import leasestore.client.UnknownOutcomeException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class ConcurrentGrantsTest extends WalletFixture {
    @Test
    void callsShareStatementsAndKeepTheirOwnOutcomes() throws SQLException {
        var items = Map.of(player, "cursed", player + 1, "late");
        try (var single = newPool(1)) {
            Ledger tested = Ledger.create(client, single).schema(schema.name());
            Connection taken = single.getConnection();
            var calls = startEach(400, id -> tested.grant(Grant.of(id, "quest-1").item(items.getOrDefault(id, "gold"), id)));
            taken.close();
            assertFails(WalletRejectedException.class, calls.get(0));
            assertFails(WalletRejectedException.class, calls.get(1));
            for (int i = 2; i < calls.size(); i++) {
                assertEquals(Map.of("gold", player + i), calls.get(i).join().balances());
            }
        }
        assertEquals("t", value("SELECT count(DISTINCT transaction) < count(*) FROM wallet WHERE player >= ?", player));
    }

    @Test
    void onePlayersCallsAllSucceed() {
        startEach(20, id -> ledger.grant(gold(player, "quest-" + id % 10))).forEach(CompletableFuture::join);
        assertEquals(5_000, totalGold());
    }

    @Test
    void lockedRowsFailOnlyTheirOwnCalls() throws SQLException {
        startEach(21, id -> ledger.grant(gold(id, "quest-1"))).forEach(CompletableFuture::join);
        try (var others = newPool(2); var frozen = others.getConnection()) {
            frozen.setAutoCommit(false);
            frozen.createStatement().execute("SELECT FROM wallet FOR UPDATE");
            var blocked = new ArrayList<CompletableFuture<?>>(startEach(10, id -> ledger.grant(gold(id, "quest-2"))));
            blocked.addAll(startEach(10, id -> ledger.voidEvent(id + 10, "quest-1", "refund")));
            blocked.add(start(() -> Ledger.withoutStore(others).schema(schema.name()).withoutLease(tx -> tx.grant(gold(player + 20, "quest-2")))));
            startEach(10, id -> ledger.grant(gold(id + 100, "quest-2"))).forEach(call -> assertTrue(call.join().applied()));
            blocked.forEach(call -> assertFails(BlockedException.class, call));
        }
        assertEquals(Map.of("gold", 1_000L), ledger.grant(gold(player, "quest-2")).balances());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aGrantEndsAPausedHoldersTransaction(boolean inTransaction) {
        var takeovers = new AtomicInteger();
        Ledger successor = ledger.listener(new LedgerListener() {
            @Override
            public void onTakeover(int transactions) {
                takeovers.addAndGet(transactions);
            }
        });
        Grant grant = gold(player, "quest-1");
        String name = Ledger.playerLease(player);
        assertThrows(StaleTokenException.class, () -> ledger.transaction(name, paused -> {
            paused.grant(grant);
            paused.lease().close();
            return start(() -> inTransaction ? successor.transaction(name, tx -> tx.grant(grant)) : successor.grant(grant)).join();
        }));
        assertEquals(500, totalGold());
        assertTrue(takeovers.get() > 0);
    }

    @Test
    void aGrantGivesUpItsLeaseWhileThePoolIsEmpty() throws SQLException {
        try (var single = newPool(1)) {
            Connection taken = single.getConnection();
            var call = start(() -> Ledger.create(client, single).schema(schema.name()).grant(gold(player, "quest-1")));
            await(() -> single.getHikariPoolMXBean().getThreadsAwaitingConnection() > 0);
            ledger.grant(gold(player, "quest-2"));
            taken.close();
            assertEquals(Map.of("gold", 1_000L), call.join().balances());
        }
    }

    @Test
    void aGrantWhoseLeaseWasTakenOverAcquiresAgain() {
        var paused = new AtomicBoolean();
        var pausing = new LeaseListener() {
            @Override
            public void onAcquire(List<String> names, Outcome outcome, Duration waited) {
                if (!paused.getAndSet(true)) {
                    forceRelease(names.get(0));
                    ledger.grant(gold(player, "quest-2"));
                }
            }
        };
        try (var other = FenceClient.builder(store.address()).listener(pausing).connect()) {
            assertEquals(Map.of("gold", 1_000L), Ledger.create(other, pool).schema(schema.name()).grant(gold(player, "quest-1")).balances());
        }
    }

    @Test
    void aFenceThatIsAheadOfTheStoreIsAnError() {
        value("SELECT ledger_fence(?, ?)", Ledger.playerLease(player), Long.MAX_VALUE);
        assertThrows(StaleTokenException.class, () -> ledger.grant(gold(player, "quest-1")));
    }

    @Test
    void aLostConnectionIsAnUnknownOutcome() {
        sql("CREATE FUNCTION quit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(60); END $$");
        sql("CREATE TRIGGER quit BEFORE INSERT ON wallet FOR EACH ROW EXECUTE FUNCTION quit()");
        assertThrows(UnknownOutcomeException.class, () -> ledger.grant(gold(player, "quest-1")));
        sql("DROP TRIGGER quit ON wallet");
        assertTrue(ledger.grant(gold(player, "quest-1")).applied());
    }

    private static void forceRelease(String name) {
        try (var socket = new Socket("127.0.0.1", Integer.parseInt(store.address().split(":")[1]))) {
            socket.getOutputStream().write(("LEASE.FORCE " + name + "\r\n").getBytes(StandardCharsets.UTF_8));
            assertNotEquals('-', socket.getInputStream().read());
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
