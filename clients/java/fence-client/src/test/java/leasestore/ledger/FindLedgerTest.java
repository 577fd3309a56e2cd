package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.sql.SQLException;
import java.util.UUID;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.postgresql.ds.PGSimpleDataSource;

/** Each test has an empty database. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class FindLedgerTest {
    private static final Grant GRANT = Grant.of(1, "quest-1").item("gold", 1);

    private final String name = "test_" + UUID.randomUUID().toString().replace("-", "");

    @BeforeEach
    void create() throws SQLException {
        execute(server(), "CREATE DATABASE " + name);
    }

    @AfterEach
    void drop() throws SQLException {
        execute(server(), "DROP DATABASE " + name + " WITH (FORCE)");
    }

    @Test
    void anExistingLedgerIsUsedAndAnAmbiguousChoiceIsRefused() {
        Ledger unnamed = ledger(null);
        assertThrows(SchemaException.class, () -> unnamed.grant(GRANT));
        unnamed.schema("public").installSchema();
        unnamed.schema("public").keepBalances();
        assertTrue(unnamed.schema("public").grant(GRANT).applied());
        unnamed.installSchema();
        assertFalse(unnamed.grant(GRANT).applied());

        unnamed.schema("ledger").installSchema();
        assertEquals("public", unnamed.schemaName());
        String message = assertThrows(SchemaException.class, () -> ledger(null).grant(GRANT)).getMessage();
        assertTrue(message.contains("public and ledger") && message.contains("lease-store.ledger.schema"), message);
        assertTrue(unnamed.schema("ledger").get(1, "quest-1").isEmpty());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aSearchPathDoesNotLeaveTheDefaultLedger(boolean ofRole) throws SQLException {
        ledger(null).installSchema();
        ledger(null).keepBalances();
        ledger(null).grant(GRANT);
        ledger(null).schema("north").installSchema();
        if (ofRole) {
            execute(server(), "ALTER ROLE CURRENT_USER IN DATABASE " + name + " SET search_path = north");
        }
        Ledger unnamed = ledger(ofRole ? null : "north");
        String message = assertThrows(SchemaException.class, () -> unnamed.grant(GRANT)).getMessage();
        assertTrue(message.contains("north and ledger"), message);
        assertFalse(unnamed.schema("ledger").grant(GRANT).applied());
        assertTrue(unnamed.schema("north").get(1, "quest-1").isEmpty());
    }

    @Test
    void theInstallerPrefersTheDefaultLedgerToTheSearchPath() throws SQLException {
        ledger(null).installSchema();
        ledger(null).keepBalances();
        execute(database(null), "CREATE SCHEMA north; CREATE TABLE north.reward_migration (unusable int)");
        execute(database("north"), Ledger.schemaSql());
        assertTrue(ledger("north").schema("ledger").grant(GRANT).applied());
    }

    @Test
    void theSchemaOfTheApplicationsTablesGetsNoLedger() throws SQLException {
        execute(database(null), "CREATE SCHEMA shop");
        ledger("shop").installSchema();
        ledger(null).schema("ledger").keepBalances();
        assertTrue(ledger(null).schema("ledger").grant(GRANT).applied());
        ledger("shop").installSchema();
        assertFalse(ledger("shop").grant(GRANT).applied());
    }

    private Ledger ledger(String currentSchema) {
        return Ledger.withoutStore(database(currentSchema));
    }

    private DataSource database(String currentSchema) {
        PGSimpleDataSource source = server();
        source.setDatabaseName(name);
        source.setCurrentSchema(currentSchema);
        return source;
    }

    private static PGSimpleDataSource server() {
        var source = new PGSimpleDataSource();
        source.setUrl(System.getenv("JDBC_URL"));
        return source;
    }

    private static void execute(DataSource source, String sql) throws SQLException {
        try (var connection = source.getConnection(); var statement = connection.createStatement()) {
            statement.execute(sql);
        }
    }
}
