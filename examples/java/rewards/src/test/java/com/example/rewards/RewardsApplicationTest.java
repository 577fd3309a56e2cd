package com.example.rewards;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.Map;
import leasestore.junit.LeaseStoreExtension;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.boot.test.util.TestPropertyValues;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
@ExtendWith(OutputCaptureExtension.class)
class RewardsApplicationTest {
    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    @Test
    void theGuidesProgramKeepsItsBalanceWhenItGetsItsOwnTable(CapturedOutput output) {
        String url = TestDatabase.create();
        reward(url, "db/kept-balances", "1", "s34:rank-1");
        assertThat(output.getOut()).contains("APPLIED", "gold=500");
        reward(url, "db/kept-balances", "2", "s34:rank-2");
        assertThat(output.getOut()).contains("gold=1000");
    }

    /** Flyway rejects a database whose history has another checksum. */
    @Test
    void theReleasedMigrationIsUnchanged(CapturedOutput output) {
        String url = TestDatabase.create();
        reward(url, "db/migration", "latest", "s34:rank-1");
        assertThat(output.getOut()).contains("APPLIED", "gold=500");
        var history = JdbcClient.create(new DriverManagerDataSource(url))
            .sql("SELECT script || ' ' || checksum FROM flyway_schema_history WHERE version = '1'");
        assertThat(history.query(String.class).single()).isEqualTo("V1__wallet.sql 1226058167");
    }

    private static void reward(String url, String migrations, String lastMigration, String event) {
        TestPropertyValues.of(Map.of("lease-store.addresses", STORE.address(), "spring.datasource.url", url,
                "spring.flyway.locations", "classpath:" + migrations, "spring.flyway.target", lastMigration))
            .applyToSystemProperties(() -> RewardsApplication.main(new String[] {"42", event}));
    }
}
