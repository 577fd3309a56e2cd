package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.sql.SQLException;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.postgresql.ds.PGSimpleDataSource;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class FindLedgerTest extends LedgerFixture {
    @Test
    void anExistingLedgerIsUsedAndASecondOneGetsAWarning() throws SQLException {
        String name = "test_" + UUID.randomUUID().toString().replace("-", "");
        var database = new PGSimpleDataSource();
        database.setUrl(pool.getJdbcUrl());
        database.setDatabaseName(name);
        Grant grant = Grant.of(1, "quest-1").item("gold", 1);
        try (var connection = pool.getConnection(); var admin = connection.createStatement()) {
            admin.execute("CREATE DATABASE " + name);
            Ledger unnamed = Ledger.create(client, database);
            assertThrows(SchemaException.class, () -> unnamed.grant(grant));
            unnamed.schema("public").installSchema();
            assertTrue(unnamed.schema("public").grant(grant).applied());
            unnamed.installSchema();
            assertFalse(unnamed.grant(grant).applied());

            unnamed.schema("ledger").installSchema();
            assertEquals("public", unnamed.schemaName());
            assertTrue(logOf(() -> assertEquals("ledger", Ledger.create(client, database).schemaName())).contains("other ledgers (public)"));
            admin.execute("DROP DATABASE " + name);
        }
    }
}
