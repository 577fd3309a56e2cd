package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertFalse;

import com.zaxxer.hikari.HikariDataSource;
import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import leasestore.client.FenceClient;
import leasestore.client.Lease;
import leasestore.client.TestStore;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;

/** A store, and a database with a new ledger. The schema's name needs quoting. */
abstract class LedgerFixture {
    static TestStore store;
    static FenceClient client;
    static HikariDataSource pool;
    static String database;
    static Schema schema;
    static Ledger ledger;

    @BeforeAll
    static void install() {
        store = TestStore.start();
        client = FenceClient.builder(store.address()).operationTimeout(Duration.ofMinutes(1)).connect();
        database = Databases.createWithLedger();
        schema = Databases.SCHEMA;
        pool = newPool(3);
        ledger = Ledger.create(client, pool).schema(schema.name());
        sql("CREATE TABLE written (name text)");
    }

    @AfterEach
    void everyConnectionIsReturned() {
        await(() -> pool.getHikariPoolMXBean().getActiveConnections() == 0);
    }

    @AfterAll
    static void remove() {
        pool.close();
        Databases.drop(database);
        client.close();
        store.close();
    }

    static HikariDataSource newPool(int size) {
        var created = new HikariDataSource();
        created.setJdbcUrl(Databases.urlOf(System.getenv("JDBC_URL"), database));
        created.setMaximumPoolSize(size);
        created.setConnectionInitSql("SET search_path = " + schema.quoted());
        return created;
    }

    static void await(BooleanSupplier condition) {
        while (!condition.getAsBoolean()) {
            assertFalse(Thread.currentThread().isInterrupted(), "interrupted while waiting");
            LockSupport.parkNanos(5_000_000);
        }
    }

    static String logOf(Runnable action) {
        PrintStream original = System.err;
        var log = new ByteArrayOutputStream();
        System.setErr(new PrintStream(log));
        try {
            action.run();
        } finally {
            System.setErr(original);
        }
        return log.toString();
    }

    static void sql(String statement, Object... parameters) {
        ledger.withoutLease(tx -> tx.update(statement, parameters));
    }

    static String value(String query, Object... parameters) {
        return ledger.withoutLease(tx -> tx.query(query, row -> row.getString(1), parameters)).get(0);
    }

    static int write(LedgerTransaction tx, String name) {
        return tx.update("INSERT INTO written VALUES (?)", name);
    }

    static int writes(String name) {
        return Integer.parseInt(value("SELECT count(*) FROM written WHERE name = ?", name));
    }

    /** Ends the lease, and lets a successor commit a fenced transaction. */
    static void succeed(Lease lease) {
        lease.close();
        CompletableFuture.runAsync(() -> ledger.transaction(lease.name(), tx -> null)).join();
    }
}
