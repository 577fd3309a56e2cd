package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Phaser;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import java.util.stream.LongStream;
import leasestore.client.Lease;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Transactions that wait for the locks of other transactions. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class LockWaitsTest extends WalletFixture {
    /** The frozen transaction holds the buyers' locks under another lease, as a paused record callback does. */
    @ParameterizedTest
    @CsvSource({"10, lock:player-", "100, lock:player-", "10, lock:user-"})
    void transactionsOfFrozenPlayersLeaveThePoolToOthers(int buyers, String leasePrefix) throws SQLException {
        try (var ten = newPool(10); Connection frozen = pool.getConnection(); var order = client.lease("lock:order-" + player).acquire()) {
            Ledger tested = Ledger.create(client, ten).schema(schema.name());
            frozen.setAutoCommit(false);
            LedgerTransaction record = ledger.fence(frozen, order);
            for (long buyer = player; buyer < player + buyers; buyer++) {
                record.grant(gold(buyer, "pack-1"));
            }
            var waiting = startEach(buyers, id -> tested.playerTransaction(id, leasePrefix + id, tx -> tx.grant(gold(id, "quest-1"))));
            await(() -> LongStream.range(player, player + buyers).allMatch(id -> isHeld(leasePrefix + id)) && hasLockWaiter());
            for (int round = 0; round < 10; round++) {
                Grant grant = gold(player + buyers, "quest-" + round);
                assertTrue((round % 2 == 0 ? tested.grant(grant) : tested.playerTransaction(player + buyers, tx -> tx.grant(grant))).applied());
            }
            assertFalse(waiting.stream().anyMatch(CompletableFuture::isDone));
            frozen.commit();
            waiting.forEach(call -> assertEquals(1_000, call.join().balances().get("gold")));
        }
        assertEquals(1_000 * buyers + 5_000, totalGold());
    }

    @Test
    void aSecondWaiterTakesOverAndKeepsTheSessionsLockTimeout() throws SQLException {
        try (var patient = newPool(4)) {
            patient.setConnectionInitSql("SET lock_timeout = '70s'");
            Ledger tested = Ledger.create(client, patient).schema(schema.name());
            try (Connection frozen = patient.getConnection()) {
                frozen.setAutoCommit(false);
                tested.join(frozen).lockPlayer(player);
                var waiting = start(() -> tested.playerTransaction(player, tx -> tx.grant(gold(player, "quest-1"))));
                await(LockWaitsTest::hasLockWaiter);
                assertThrows(StaleTokenException.class, () -> tested.playerTransaction(player + 1, paused -> {
                    assertEquals(List.of("70s"), paused.query("SHOW lock_timeout", row -> row.getString(1)));
                    paused.grant(gold(player + 1, "quest-1"));
                    paused.lease().close();
                    return start(() -> tested.playerTransaction(player + 1, tx -> tx.grant(gold(player + 1, "quest-2")))).join();
                }));
                assertFalse(waiting.isDone());
                frozen.rollback();
                waiting.join();
            }
        }
        assertEquals(1_000, totalGold());
    }

    @Test
    void everyWaiterGivesUpAtTheSessionsLockTimeout() throws SQLException {
        try (var waiters = new BehindAWaiter("200ms"); Connection frozen = pool.getConnection()) {
            frozen.setAutoCommit(false);
            LongStream.range(player, player + 20).forEach(ledger.join(frozen)::lockPlayer);
            for (var call : startEach(20, waiters::grant)) {
                assertEquals("55P03", assertFails(LedgerException.class, call.orTimeout(20, TimeUnit.SECONDS)).sqlState());
            }
        }
        assertEquals(500, totalGold());
    }

    @ParameterizedTest
    @CsvSource({"0, 20", "5s, 50"})
    void waitersLeaveThePoolToOthersUntilTheirDeadline(String lockTimeout, int players) throws SQLException {
        try (var waiters = new BehindAWaiter(lockTimeout); Connection frozen = pool.getConnection()) {
            waiters.tested.database().lockWaits.defaultTimeout = Duration.ofSeconds(2);
            frozen.setAutoCommit(false);
            LongStream.range(player, player + players).forEach(ledger.join(frozen)::lockPlayer);
            String pid = Jdbc.text(frozen, "SELECT pg_backend_pid()");
            var calls = startEach(players, waiters::grant);
            assertTrue(waiters.tested.grant(gold(player + players, "quest-1")).applied());
            int mostWaiting = 0;
            while (!calls.stream().allMatch(CompletableFuture::isDone)) {
                mostWaiting = Math.max(mostWaiting, countLongWaitsFor(pid));
            }
            assertEquals(2, mostWaiting, "calls that kept their connections");
            calls.forEach(call -> assertTrue(assertFails(LedgerException.class, call).isRetryable()));
        }
        assertEquals(1_000, totalGold());
    }

    @Test
    void everyWaiterForAFenceOutlastsAShortLockTimeoutAndThenFailsItsTakeover() throws SQLException {
        try (var waiters = new BehindAWaiter("200ms"); Connection frozen = pool.getConnection()) {
            waiters.tested.database().lockWaits.defaultTimeout = Duration.ofSeconds(5);
            frozen.setAutoCommit(false);
            LongStream.range(player, player + 8).forEach(ledger.join(frozen)::lockPlayer);
            var waits = startEach(8, id -> {
                long startedAt = System.nanoTime();
                assertThrows(TakeoverFailedException.class, () -> waiters.tested.playerTransaction(id, tx -> tx.grant(gold(id, "quest-1"))));
                return Duration.ofNanos(System.nanoTime() - startedAt);
            });
            waits.forEach(wait -> assertTrue(wait.join().toSeconds() >= 5, "the wait was " + wait.join()));
        }
        assertEquals(500, totalGold());
    }

    @Test
    void aLateWaitInPostgresGetsWhatIsLeftOfALongLockTimeout() throws SQLException {
        // A sequence shows the setting to other sessions while the statement waits.
        sql("""
            CREATE SEQUENCE long_wait_ms;
            CREATE FUNCTION note_wait() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$ BEGIN
                PERFORM setval('long_wait_ms', (1000 * date_part('epoch', current_setting('lock_timeout')::interval))::bigint);
                RETURN NEW;
            END $$;
            CREATE TRIGGER note_wait BEFORE INSERT ON reward_subject_lock FOR EACH ROW
                WHEN (current_setting('lock_timeout')::interval > '90 s') EXECUTE FUNCTION note_wait()""");
        try (var waiters = new BehindAWaiter("10min"); Connection frozen = pool.getConnection()) {
            frozen.setAutoCommit(false);
            ledger.join(frozen).lockPlayer(player);
            var late = start(() -> waiters.tested.playerTransaction(player, "lock:user-" + player, tx -> {
                assertEquals(List.of("10min"), tx.query("SHOW lock_timeout", row -> row.getString(1)));
                return tx.grant(gold(player, "quest-1"));
            }));
            await(() -> waiters.tries.get() >= 2);
            waiters.finishFirst();
            await(() -> value("SELECT is_called FROM long_wait_ms").equals("t"));
            long waitMs = Long.parseLong(value("SELECT last_value FROM long_wait_ms"));
            frozen.rollback();
            late.join();
            assertTrue(waitMs < 600_000, "the wait was " + waitMs + " ms");
        }
        assertEquals(1_000, totalGold());
    }

    @ParameterizedTest
    @ValueSource(strings = {"5s", "0"})
    void aBusyPlayerGetsATurnBeforeTheLockTimeout(String lockTimeout) throws SQLException {
        try (var waiters = new BehindAWaiter(lockTimeout)) {
            waiters.tested.database().lockWaits.defaultTimeout = Duration.ofSeconds(5);
            grantToABusyPlayer(waiters);
        }
        assertEquals(1_000, totalGold());
    }

    /** Two waiters for frozen players have the last waits, for 5 s. */
    @Test
    void aBusyPlayerGetsATurnAfterTheLockTimeoutIfOthersHadTheLastWaits() throws SQLException {
        try (var waiters = new BehindAWaiter("4s"); Connection frozen = pool.getConnection()) {
            frozen.setAutoCommit(false);
            LongStream.of(player + 1, player + 2).forEach(ledger.join(frozen)::lockPlayer);
            var others = startEach(2, id -> waiters.tested.playerTransaction(id + 1, tx -> null));
            await(() -> waiters.tries.get() >= 4);
            grantToABusyPlayer(waiters);
            others.forEach(call -> assertFails(TakeoverFailedException.class, call));
        }
        assertEquals(1_000, totalGold());
    }

    @Test
    void everyTransactionOfAPausedProcessIsTakenOver() {
        try (var ofPaused = newPool(10); var ten = newPool(10)) {
            Ledger paused = Ledger.create(client, ofPaused).schema(schema.name());
            Ledger successor = Ledger.create(client, ten).schema(schema.name());
            var all = new Phaser(10);
            startEach(10, id -> paused.playerTransaction(id, stale -> {
                stale.grant(gold(id, "quest-1"));
                all.arriveAndAwaitAdvance();
                stale.lease().close();
                return start(() -> successor.playerTransaction(id, tx -> tx.grant(gold(id, "quest-2")))).join();
            })).forEach(call -> assertFails(StaleTokenException.class, call));
        }
        assertEquals(5_000, totalGold());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aDeadlockFailsOneTransactionAndIsRetryable(boolean fenced) {
        var both = new Phaser(2);
        var calls = startEach(2, id -> {
            try {
                grantToBoth(id, fenced, both);
                return null;
            } catch (LedgerException error) {
                return Map.entry(id, error);
            }
        });
        var failed = calls.stream().map(CompletableFuture::join).filter(Objects::nonNull).toList();
        assertEquals(List.of("40P01"), failed.stream().map(call -> call.getValue().sqlState()).toList());
        assertTrue(failed.get(0).getValue().isRetryable());
        // An earlier retry could lock its first player before the other transaction wakes up, and deadlock again.
        grantToBoth(failed.get(0).getKey(), fenced, new Phaser(1));
        assertEquals(2_000, totalGold());
    }

    /** One of the two writers always has the player, and the other is next in the queue. */
    private void grantToABusyPlayer(BehindAWaiter waiters) {
        var done = new AtomicBoolean();
        var turns = new AtomicInteger();
        var writers = startEach(2, id -> {
            while (!done.get()) {
                ledger.withoutLease(tx -> {
                    tx.lockPlayer(player);
                    turns.incrementAndGet();
                    return tx.query("SELECT pg_sleep(0.2)", row -> null);
                });
            }
            return null;
        });
        try {
            await(() -> turns.get() >= 2);
            assertTrue(start(() -> waiters.grant(player)).orTimeout(20, TimeUnit.SECONDS).join().applied());
        } finally {
            done.set(true);
            writers.forEach(CompletableFuture::join);
        }
    }

    private void grantToBoth(long first, boolean fenced, Phaser halfway) {
        LedgerWork<GrantResult, RuntimeException> work = tx -> {
            tx.grant(gold(first, "gift-" + first));
            halfway.arriveAndAwaitAdvance();
            return tx.grant(gold(2 * player + 1 - first, "gift-" + first));
        };
        assertTrue((fenced ? ledger.playerTransaction(first, work) : ledger.withoutLease(work)).applied());
    }

    private static boolean isHeld(String name) {
        try (Lease lease = client.lease(name).tryAcquire().orElse(null)) {
            return lease == null;
        }
    }

    /** Counts the statements that have waited for over a second. It looks twice, because a stall of the host also ages brief waits. */
    private static int countLongWaitsFor(String pid) {
        String sql = "SELECT concat(pid, ' ', query_start) FROM pg_stat_activity WHERE wait_event_type = 'Lock' "
            + "AND query_start < now() - interval '1 second' AND ?::int = ANY (pg_blocking_pids(pid))";
        Supplier<List<String>> look = () -> ledger.withoutLease(tx -> tx.query(sql, row -> row.getString(1), pid));
        List<String> earlier = look.get();
        value("SELECT pg_sleep(0.2)");
        return (int) look.get().stream().filter(earlier::contains).count();
    }

    private static boolean hasLockWaiter() {
        return value("SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock')").equals("t");
    }

    /** A ledger whose first call waits in PostgreSQL to grant 500 gold to a frozen player. Later calls have the given lock_timeout. */
    private final class BehindAWaiter implements AutoCloseable {
        final Ledger tested = Ledger.create(client, sourceOf(this::connect)).schema(schema.name());
        /** The number of connections that later calls have taken. */
        final AtomicInteger tries = new AtomicInteger();
        private final HikariDataSource ten = newPool(10);
        private final Connection frozen = ten.getConnection();
        private final CompletableFuture<GrantResult> first;
        private volatile String lockTimeout = "0";

        BehindAWaiter(String laterLockTimeout) throws SQLException {
            frozen.setAutoCommit(false);
            LedgerTransaction holder = ledger.join(frozen);
            holder.lockPlayer(player + 100);
            int pid = holder.query("SELECT pg_backend_pid()", row -> row.getInt(1)).get(0);
            first = start(() -> grant(player + 100));
            await(() -> value("SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted AND ? = ANY (pg_blocking_pids(pid)))", pid).equals("t"));
            lockTimeout = laterLockTimeout;
            tries.set(0);
        }

        GrantResult grant(long id) {
            return tested.playerTransaction(id, "lock:user-" + id, tx -> tx.grant(gold(id, "quest-1")));
        }

        void finishFirst() throws SQLException {
            frozen.rollback();
            first.join();
        }

        @Override
        public void close() throws SQLException {
            try (ten; frozen) {
                finishFirst();
            }
        }

        private Connection connect() throws SQLException {
            Connection connection = ten.getConnection();
            Jdbc.text(connection, "SELECT set_config('lock_timeout', ?, false)", lockTimeout);
            tries.incrementAndGet();
            return connection;
        }
    }
}
