package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executors;
import java.util.function.LongFunction;
import java.util.stream.Stream;
import javax.sql.DataSource;
import leasestore.client.UnknownOutcomeException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.postgresql.ds.PGSimpleDataSource;

/** Sharing a statement never changes what a call means. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class SharingTest extends WalletFixture {
    @Test
    void eachGrantReachesItsCallersTenant() throws SQLException {
        String database = "test_" + UUID.randomUUID().toString().replace("-", "");
        try (var connection = pool.getConnection(); var admin = connection.createStatement()) {
            admin.execute("CREATE DATABASE " + database);
            try (var first = tenant(database, "world1"); var second = tenant(database, "world2")) {
                var current = ThreadLocal.withInitial(() -> first);
                Ledger routed = Ledger.create(client, sourceOf(() -> current.get().getConnection()));
                routed.get(player, "quest-1");
                startEach(20, id -> {
                    current.set(id % 4 == 0 ? first : second);
                    assertEquals(current.get().getSchema(), routed.schemaName());
                    routed.grant(gold(id, "quest-1"));
                    return routed.withoutLease(tx -> tx.grant(gold(id, "quest-2")));
                }).forEach(CompletableFuture::join);
                String totals = "SELECT sum(amount) FROM world1.paid UNION ALL SELECT sum(amount) FROM world2.paid";
                assertEquals(List.of(5_000L, 15_000L), routed.withoutLease(tx -> tx.query(totals, row -> row.getLong(1))));
            }
            admin.execute("DROP DATABASE " + database);
        }
    }

    @Test
    void aPoolThatLosesItsSchemaInARollbackIsRefused() {
        try (var unsafe = newPool(1)) {
            unsafe.setSchema(schema.name());
            unsafe.setAutoCommit(false);
            Ledger refusing = Ledger.create(client, unsafe).schema(schema.name());
            List<Executable> calls = List.of(() -> refusing.grant(gold(player, "quest-1")),
                () -> refusing.playerTransaction(player, tx -> tx.grant(gold(player, "quest-1"))));
            calls.forEach(call -> assertTrue(assertThrows(IllegalStateException.class, call).getMessage().contains("currentSchema")));
        }
        assertEquals(0, totalGold());
    }

    @Test
    void onlyKnownPoolsArePlain() {
        assertTrue(DataSources.isPlain(pool));
        try (var subclass = new HikariDataSource() {}; var wrapper = newPool(1); var otherDriver = newPool(1)) {
            subclass.setJdbcUrl(pool.getJdbcUrl());
            wrapper.setDataSource(sourceOf(pool::getConnection));
            otherDriver.setJdbcUrl("jdbc:shardingsphere:classpath:shards.yaml");
            Stream.of(subclass, wrapper, otherDriver).forEach(source -> assertFalse(DataSources.isPlain(source)));
        }
    }

    @Test
    void anApplicationCanOptInOrOut() throws SQLException {
        try (var single = newPool(1)) {
            Ledger in = Ledger.withoutStore(sourceOf(single::getConnection)).schema(schema.name()).shareStatements(true);
            Ledger out = Ledger.withoutStore(single).schema(schema.name()).shareStatements(false);
            queueTogether(single, id -> in.grant(Grant.of(id, "quest-1").item("in", 1))).forEach(CompletableFuture::join);
            queueTogether(single, id -> out.grant(Grant.of(id, "quest-2").item("out", 1))).forEach(CompletableFuture::join);
        }
        assertEquals("t", value("SELECT count(DISTINCT transaction) < count(*) FROM wallet WHERE item = 'in'"));
        assertEquals("50", value("SELECT count(DISTINCT transaction) FROM wallet WHERE item = 'out'"));
    }

    @ParameterizedTest
    @ValueSource(strings = {"INSERT INTO written VALUES ('ambient')", "SET LOCAL search_path = tenant"})
    void aConnectionThatDependsOnAnOpenTransactionIsRefused(String statement) {
        Ledger ambient = Ledger.create(client, sourceOf(() -> {
            Connection connection = pool.getConnection();
            connection.setAutoCommit(false);
            connection.createStatement().execute(statement);
            return connection;
        })).schema(schema.name());
        assertThrows(IllegalStateException.class, () -> ambient.grant(gold(player, "quest-1")));
        assertThrows(IllegalStateException.class, () -> ambient.get(player, "quest-1"));
        assertEquals(0, writes("ambient"));
        assertEquals(0, totalGold());
    }

    @Test
    void anUnknownPoolWithoutAutocommitWorks() {
        try (var manual = newPool(1)) {
            manual.setAutoCommit(false);
            Ledger.create(client, sourceOf(manual::getConnection)).schema(schema.name()).grant(gold(player, "quest-1"));
        }
        assertEquals(500, totalGold());
    }

    @ParameterizedTest
    @ValueSource(strings = {"pg_sleep(60)", "pg_terminate_backend(pg_backend_pid()), pg_sleep(60)"})
    void aWalletWriteThatEndsTheStatementFailsOnlyItsOwnCall(String fault) throws SQLException {
        onWalletWrite("IF NEW.player = " + player + " THEN PERFORM " + fault + "; END IF");
        try (var single = newPool(1)) {
            single.addDataSourceProperty("options", "-c statement_timeout=1s");
            Ledger tested = Ledger.withoutStore(single).schema(schema.name());
            var calls = queueTogether(single, id -> tested.grant(gold(id, "quest-1")));
            calls.stream().skip(1).forEach(call -> assertTrue(call.join().applied()));
            Class<? extends Exception> expected = fault.contains("terminate") ? UnknownOutcomeException.class : BlockedException.class;
            assertFails(expected, calls.get(0));
        }
        assertEquals(49 * 500, totalGold());
    }

    @Test
    void ledgersWhoseWalletsUpdateTheSameRowsWasteLittleWork() {
        sql("CREATE TABLE guild AS SELECT generate_series(0, 199) AS id, 0::bigint AS gold; ALTER TABLE guild ADD PRIMARY KEY (id)");
        onWalletWrite("UPDATE guild SET gold = gold + NEW.balance WHERE id = abs(hashint8(NEW.player) % 200)");
        long firstNumber = ledger.grant(gold(0, "before-guilds")).claimId();
        int each = Sweep.isWhole() ? 1_500 : 500;
        startEach(4, id -> grantToMany(player + (id - player) * each, each)).forEach(run -> assertEquals(each, run.join()));
        long drawn = ledger.grant(gold(0, "after-guilds")).claimId() - firstNumber;
        assertEquals(4 * each * 500, totalGold());
        assertEquals(Integer.toString(4 * each * 500), value("SELECT sum(gold) FROM guild"));
        assertTrue(drawn < 2 * 4 * each, drawn + " claim numbers were drawn");
    }

    /** Returns the number of grants that a new ledger applied. */
    private static long grantToMany(long firstPlayer, int players) {
        var callers = Executors.newFixedThreadPool(128);
        try (var own = newPool(5)) {
            Ledger tested = Ledger.create(client, own).schema(schema.name());
            var calls = new ArrayList<CompletableFuture<GrantResult>>();
            for (int i = 0; i < players; i++) {
                Grant grant = gold(firstPlayer + i, "raid-1");
                calls.add(CompletableFuture.supplyAsync(() -> tested.grant(grant), callers));
            }
            return calls.stream().filter(call -> call.join().applied()).count();
        } finally {
            callers.shutdownNow();
        }
    }

    /** Keeps the pool's only connection until 50 calls wait for it. */
    private <T> List<CompletableFuture<T>> queueTogether(DataSource single, LongFunction<T> call) throws SQLException {
        Connection taken = single.getConnection();
        var callers = new CopyOnWriteArrayList<Thread>();
        var calls = startEach(50, id -> {
            callers.add(Thread.currentThread());
            return call.apply(id);
        });
        await(() -> callers.stream().filter(caller -> caller.getState() == Thread.State.TIMED_WAITING).count() == 50);
        taken.close();
        return calls;
    }

    /** Returns a pool whose search path has a ledger and a wallet of its own. */
    private static HikariDataSource tenant(String database, String name) {
        var server = new PGSimpleDataSource();
        server.setUrl(pool.getJdbcUrl());
        server.setDatabaseName(database);
        var tenant = new HikariDataSource();
        tenant.setDataSource(server);
        tenant.setMaximumPoolSize(2);
        tenant.setSchema(name);
        Ledger own = Ledger.withoutStore(tenant).schema(name);
        own.installSchema();
        own.withoutLease(tx -> tx.connection().createStatement().execute("""
            CREATE TABLE paid (amount bigint);
            CREATE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql SET search_path FROM CURRENT AS $$
                INSERT INTO paid VALUES (entry.amount) RETURNING amount $$;
            SELECT ledger_set_wallet('credit', guarded => false)"""));
        return tenant;
    }
}
