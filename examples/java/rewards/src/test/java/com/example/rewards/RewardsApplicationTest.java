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

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
@ExtendWith(OutputCaptureExtension.class)
class RewardsApplicationTest {
    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    @Test
    void theGuidesProgramKeepsItsBalanceWhenItGetsItsOwnTable(CapturedOutput output) {
        String url = TestDatabase.create();
        reward(url, "1", "s34:rank-1");
        assertThat(output.getOut()).contains("APPLIED", "gold=500");
        reward(url, "2", "s34:rank-2");
        assertThat(output.getOut()).contains("gold=1000");
    }

    private static void reward(String url, String lastMigration, String event) {
        TestPropertyValues.of(Map.of("lease-store.addresses", STORE.address(), "spring.datasource.url", url, "spring.flyway.target", lastMigration))
            .applyToSystemProperties(() -> RewardsApplication.main(new String[] {"42", event}));
    }
}
