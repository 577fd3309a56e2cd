package com.example.rewards;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import leasestore.spring.ledger.LedgerAutoConfiguration;
import org.flywaydb.core.Flyway;
import org.flywaydb.core.api.callback.Callback;
import org.flywaydb.core.api.configuration.FluentConfiguration;
import org.flywaydb.core.api.exception.FlywayValidateException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.flyway.autoconfigure.FlywayAutoConfiguration;
import org.springframework.boot.flyway.autoconfigure.FlywayConfigurationCustomizer;
import org.springframework.boot.jdbc.autoconfigure.DataSourceAutoConfiguration;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class FlywayRollbackTest {
    private static final String MIGRATIONS = "classpath:db/migration";
    private static final String ROW_OF_0_3_0 = """
        INSERT INTO flyway_schema_history (installed_rank, description, type, script, checksum, installed_by, execution_time, success)
        VALUES (2, 'lease-store ledger', 'JDBC', 'leasestore.spring.ledger.LedgerMigration', 1, 'postgres', 1, true)""";

    /** Drops the callback beans, as an application does that sets its own callbacks. */
    @ImportAutoConfiguration({DataSourceAutoConfiguration.class, FlywayAutoConfiguration.class, LedgerAutoConfiguration.class})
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
        start(url, "first", MIGRATIONS);
        assertTrue(withoutLedger.migrate().success);

        for (String mode : List.of("first", "true", "false")) {
            JdbcClient.create(database).sql(ROW_OF_0_3_0).update();
            assertThrows(FlywayValidateException.class, withoutLedger::migrate);
            start(url + "&options=-c%20default_transaction_isolation=serializable", mode, MIGRATIONS);
            assertTrue(withoutLedger.migrate().success);
        }
    }

    @Test
    void trueInstallsTheLedgerBetweenVersionedAndRepeatableMigrations(@TempDir Path migrations) throws IOException {
        Files.writeString(migrations.resolve("V1__schema.sql"), "CREATE SCHEMA ledger");
        for (String script : List.of("afterMigrate.sql", "R__views.sql")) {
            Files.writeString(migrations.resolve(script), "CREATE OR REPLACE VIEW claims AS TABLE ledger.reward_claim");
            String url = TestDatabase.create();
            start(url, "true", "filesystem:" + migrations);
            assertTrue(JdbcClient.create(new DriverManagerDataSource(url)).sql("TABLE claims").query().listOfRows().isEmpty());
        }
    }

    private static void start(String url, String mode, String locations) {
        new SpringApplication(OwnCallbacks.class).run("--spring.datasource.url=" + url,
            "--lease-store.client.enabled=false", "--lease-store.ledger.flyway=" + mode, "--spring.flyway.locations=" + locations).close();
    }
}
