package leasestore.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import leasestore.client.Lease;
import leasestore.client.LeaseHeldException;
import leasestore.client.LeaseRequest;
import leasestore.junit.LeaseStoreExtension;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;

class ScheduledTest {
    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    private static final AtomicInteger REPORTS = new AtomicInteger();

    @EnableScheduling
    static class Report {
        @Scheduled(cron = "${report.cron:0 0 * * * *}")
        @WithLease(name = "job:report", skipIfHeld = true, minHold = "5m", maxHold = "50m")
        public void hourly() {
            sendReport();
        }
    }

    static class Jobs {
        @WithLease(name = "job:short", skipIfHeld = true)
        public Optional<Object> optional(Supplier<?> work) {
            return Optional.of(work.get());
        }

        @WithLease(name = "job:short", skipIfHeld = true)
        public CompletableFuture<String> later() {
            return CompletableFuture.completedFuture("ran");
        }

        @WithLease(name = "job:stuck", ttl = "1h", waitUpTo = "1m", maxHold = "4s")
        public void stuck(Runnable work) {
            work.run();
        }
    }

    private static void sendReport() {
        REPORTS.incrementAndGet();
    }

    private static long acquires(ConfigurableApplicationContext context, String outcome) {
        var timer = context.getBean(MeterRegistry.class).find("lease.method.acquire").tag("outcome", outcome).timer();
        return timer == null ? 0 : timer.count();
    }

    private static ConfigurableApplicationContext instance() {
        return Fixtures.application(STORE, Report.class, SimpleMeterRegistry.class).run("--report.cron=* * * * * *");
    }

    @Test
    void twoInstancesRunAJobOnceWithinItsMinimumHold() {
        try (var first = instance(); var second = instance()) {
            Fixtures.await(() -> REPORTS.get() > 1 || acquires(first, "skipped") > 0 && acquires(second, "skipped") > 0);
            assertEquals(1, REPORTS.get());
            assertEquals(1, acquires(first, "granted") + acquires(second, "granted"));
        }
        assertTrue(Fixtures.isHeld(STORE, "job:report"));
    }

    @Test
    void onlyTheMethodsOwnHeldLeaseSkipsIt() {
        try (var context = Fixtures.application(STORE, Jobs.class).run()) {
            Jobs jobs = context.getBean(Jobs.class);
            LeaseRequest rival = STORE.client().lease("job:short");
            try (Lease held = rival.acquire()) {
                assertEquals(Optional.empty(), jobs.optional(held::token));
                assertNull(jobs.later().join());
            }
            assertEquals("ran", jobs.later().join());
            assertThrows(LeaseHeldException.class, () -> jobs.optional(rival::acquire));
        }
    }

    @Test
    void theMaximumHoldFreesTheNameAndCountsAsALoss() {
        try (var context = Fixtures.application(STORE, Jobs.class, SimpleMeterRegistry.class).run()) {
            MeterRegistry meters = context.getBean(MeterRegistry.class);
            context.getBean(Jobs.class).stuck(() -> {
                assertEquals(1, meters.get("lease.method.active").longTaskTimer().activeTasks());
                STORE.client().lease("job:stuck").waitUpTo(Duration.ofMinutes(1)).acquire().close();
                assertFalse(Leases.current().isValid());
            });
            Fixtures.await(() -> meters.get("lease.method.lost").counter().count() == 1 && meters.counter("lease.client.lost").count() == 1);
            assertEquals(0, meters.get("lease.method.active").longTaskTimer().activeTasks());
            assertEquals(1, meters.get("lease.method.hold").tag("method", Jobs.class.getName() + ".stuck").timer().count());
            assertEquals(1, meters.get("lease.client.acquire").tag("outcome", "granted").timer().count());
            assertEquals(1, meters.get("lease.client.hold").timer().count());
        }
    }
}
