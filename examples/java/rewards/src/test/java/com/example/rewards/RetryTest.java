package com.example.rewards;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import leasestore.client.Lease;
import leasestore.junit.LeaseStoreExtension;
import leasestore.spring.LeaseStoreAutoConfiguration;
import leasestore.spring.Leases;
import leasestore.spring.WithLease;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.resilience.annotation.EnableResilientMethods;
import org.springframework.resilience.annotation.Retryable;

/** Spring's own {@code @Retryable} needs Spring Boot 4, which the client's modules are not built with. */
class RetryTest {
    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    @EnableResilientMethods
    static class Job {
        @Retryable(delay = 1)
        @WithLease(name = "job")
        public void run(List<Lease> leases) {
            leases.add(Leases.current());
            leases.get(0).release();
            Leases.current().check();
        }
    }

    @Test
    void eachTryAcquires() {
        var leases = new ArrayList<Lease>();
        new ApplicationContextRunner()
            .withConfiguration(AutoConfigurations.of(LeaseStoreAutoConfiguration.class))
            .withUserConfiguration(Job.class)
            .withPropertyValues("lease-store.addresses=" + STORE.address())
            .run(context -> context.getBean(Job.class).run(leases));
        assertEquals(2, leases.size());
        assertTrue(leases.get(1).token() > leases.get(0).token());
    }
}
