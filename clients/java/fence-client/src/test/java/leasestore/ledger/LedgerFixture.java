package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.zaxxer.hikari.HikariDataSource;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import leasestore.client.FenceClient;
import leasestore.client.Lease;
import leasestore.client.TestStore;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;

/** A store, and a new ledger in the PostgreSQL server at JDBC_URL. The schema's name needs quoting. */
abstract class LedgerFixture {
    static TestStore store;
    static FenceClient client;
    static HikariDataSource pool;
    static Schema schema;
    static Ledger ledger;

    @BeforeAll
    static void install() {
        store = TestStore.start();
        client = FenceClient.connect(store.address());
        schema = new Schema("A \"b\" 'c' \\ ?; " + UUID.randomUUID());
        pool = new HikariDataSource();
        pool.setJdbcUrl(System.getenv("JDBC_URL"));
        pool.setMaximumPoolSize(3);
        pool.setConnectionInitSql("SET search_path = " + schema.quoted());
        ledger = Ledger.create(client, pool).schema(schema.name());
        ledger.installSchema();
        sql("CREATE TABLE written (name text)");
    }

    @AfterEach
    void everyConnectionIsReturned() {
        assertEquals(0, pool.getHikariPoolMXBean().getActiveConnections());
    }

    @AfterAll
    static void remove() {
        sql("DROP SCHEMA " + schema.quoted() + " CASCADE");
        pool.close();
        client.close();
        store.close();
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
