package com.example.rewards;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.flywaydb.core.Flyway;
import org.flywaydb.core.api.callback.Callback;
import org.flywaydb.core.api.configuration.FluentConfiguration;
import org.flywaydb.core.api.exception.FlywayValidateException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.flyway.autoconfigure.FlywayConfigurationCustomizer;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class FlywayRollbackTest {
    private static final String ROW_OF_0_3_0 = """
        INSERT INTO flyway_schema_history (installed_rank, description, type, script, checksum, installed_by, execution_time, success)
        VALUES (2, 'lease-store ledger', 'JDBC', 'leasestore.spring.ledger.LedgerMigration', 1, 'postgres', 1, true)""";

    /** Drops the callback beans, as an application does that sets its own callbacks. */
    static class OwnCallbacks implements FlywayConfigurationCustomizer {
        @Override
        public void customize(FluentConfiguration configuration) {
            configuration.callbacks(new Callback[0]);
        }
    }

    @Test
    void aBuildWithoutTheLedgerPassesValidation() {
        String url = TestDatabase.create();
        var database = new DriverManagerDataSource(url);
        Flyway withoutLedger = Flyway.configure().dataSource(database).load();
        start(url, true);
        assertTrue(withoutLedger.migrate().success);

        for (boolean installsLedger : List.of(true, false)) {
            JdbcClient.create(database).sql(ROW_OF_0_3_0).update();
            assertThrows(FlywayValidateException.class, withoutLedger::migrate);
            start(url + "&options=-c%20default_transaction_isolation=serializable", installsLedger);
            assertTrue(withoutLedger.migrate().success);
        }
    }

    private static void start(String url, boolean installsLedger) {
        new SpringApplication(RewardsApplication.class, OwnCallbacks.class).run("--spring.datasource.url=" + url,
            "--lease-store.client.enabled=false", "--lease-store.ledger.flyway=" + installsLedger).close();
    }
}
