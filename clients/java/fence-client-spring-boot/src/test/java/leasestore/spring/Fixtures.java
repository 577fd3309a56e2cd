package leasestore.spring;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.stream.Collectors;
import leasestore.client.Lease;
import leasestore.junit.LeaseStoreExtension;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.task.TaskExecutionAutoConfiguration;
import org.springframework.boot.autoconfigure.task.TaskSchedulingAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;

/** Small applications, and checks on them. */
public final class Fixtures {
    @ImportAutoConfiguration({LeaseStoreAutoConfiguration.class, TaskExecutionAutoConfiguration.class, TaskSchedulingAutoConfiguration.class})
    static class Application {}

    private Fixtures() {}

    static SpringApplicationBuilder application(LeaseStoreExtension store, Class<?>... beans) {
        return new SpringApplicationBuilder(beans).sources(Application.class).properties("lease-store.addresses=" + store.address());
    }

    static boolean isHeld(LeaseStoreExtension store, String name) {
        try (Lease lease = store.client().lease(name).tryAcquire().orElse(null)) {
            return lease == null;
        }
    }

    public static void await(BooleanSupplier condition) {
        while (!condition.getAsBoolean()) {
            assertFalse(Thread.currentThread().isInterrupted(), "interrupted while waiting");
            LockSupport.parkNanos(10_000_000);
        }
    }

    public static String warnings(Runnable action) {
        PrintStream original = System.err;
        var log = new ByteArrayOutputStream();
        System.setErr(new PrintStream(log));
        try {
            action.run();
        } finally {
            System.setErr(original);
        }
        return log.toString().lines().filter(line -> line.contains("WARN leasestore.")).collect(Collectors.joining("\n"));
    }

    public static void assertContains(String expected, String text) {
        assertTrue(text.contains(expected), () -> "no '" + expected + "' in: " + text);
    }
}
