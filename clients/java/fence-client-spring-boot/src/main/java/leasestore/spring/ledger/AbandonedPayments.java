package leasestore.spring.ledger;

import java.time.Duration;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import leasestore.ledger.Checkout;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.context.SmartLifecycle;
import org.springframework.scheduling.concurrent.CustomizableThreadFactory;

/** Calls {@link Checkout#finishAbandoned} of each bean periodically. Without such a bean, it starts no thread. */
final class AbandonedPayments implements SmartLifecycle {
    private static final Logger LOG = LoggerFactory.getLogger(AbandonedPayments.class);
    private static final Duration AGE = Duration.ofMinutes(5);

    private final ObjectProvider<Checkout> checkouts;
    private final long periodNanos;
    private volatile ScheduledExecutorService executor;
    /** Runs the attempts, so that a stuck gateway call does not stop the schedule. */
    private volatile ExecutorService attempts;

    AbandonedPayments(ObjectProvider<Checkout> checkouts, Duration period) {
        if (period.isNegative()) {
            throw new IllegalArgumentException("lease-store.ledger.finish-payments-every must not be negative, but is " + period);
        }
        this.checkouts = checkouts;
        this.periodNanos = period.toNanos();
    }

    @Override
    public void start() {
        var threads = new CustomizableThreadFactory("ledger-payments-");
        threads.setDaemon(true);
        attempts = Executors.newCachedThreadPool(threads);
        executor = Executors.newSingleThreadScheduledExecutor(threads);
        if (periodNanos > 0) {
            checkouts.forEach(checkout -> executor.scheduleWithFixedDelay(() -> finish(checkout), periodNanos, periodNanos, TimeUnit.NANOSECONDS));
        }
    }

    /** An interrupted attempt stays listed for the next instance. */
    @Override
    public void stop() {
        executor.shutdownNow();
        attempts.shutdownNow();
    }

    @Override
    public boolean isRunning() {
        return executor != null && !executor.isShutdown();
    }

    private void finish(Checkout checkout) {
        try {
            checkout.finishAbandoned(AGE, attempts);
        } catch (RuntimeException | Error error) {
            // The executor would silently cancel all later runs.
            LOG.warn("cannot finish abandoned payments", error);
        }
    }
}
