package leasestore.spring.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.zaxxer.hikari.HikariDataSource;
import java.util.Optional;
import java.util.UUID;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.transaction.support.TransactionTemplate;

/** A ledger that was given a data source instead of Spring's transaction manager. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class PlainLedgerInSpringTest {
    @Test
    void aCallDoesNotCommitTheTransactionThatAProxyLendsIt() {
        String schema = "test_" + UUID.randomUUID().toString().replace("-", "");
        Grant grant = Grant.of(1, "quest-1").item("gold", 500);
        try (var pool = new HikariDataSource()) {
            pool.setJdbcUrl(System.getenv("JDBC_URL"));
            pool.setAutoCommit(false);
            Ledger ledger = Ledger.withoutStore(new TransactionAwareDataSourceProxy(pool)).schema(schema);
            ledger.installSchema();
            var template = new TransactionTemplate(new DataSourceTransactionManager(pool));

            assertThrows(IllegalStateException.class, () -> template.execute(status -> ledger.grant(grant)));
            assertEquals(Optional.empty(), ledger.get(1, "quest-1"));
            assertTrue(ledger.grant(grant).applied());
            assertTrue(ledger.get(1, "quest-1").isPresent());
            ledger.withoutLease(tx -> tx.update("DROP SCHEMA " + schema + " CASCADE"));
        }
    }
}
