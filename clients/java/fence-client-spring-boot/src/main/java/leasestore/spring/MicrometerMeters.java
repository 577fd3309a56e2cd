package leasestore.spring;

import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Tags;
import io.micrometer.core.instrument.composite.CompositeMeterRegistry;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.TimeUnit;
import leasestore.client.Lease;
import leasestore.client.LeaseListener;
import leasestore.client.LeaseLostException;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.SmartInitializingSingleton;

/** Meters for each annotated method, and for the whole client. Lease names are not tags, because their number has no bound. */
final class MicrometerMeters implements LeaseMeters, LeaseListener, SmartInitializingSingleton {
    private final CompositeMeterRegistry registry = new CompositeMeterRegistry();
    private final ObjectProvider<MeterRegistry> applicationRegistry;

    MicrometerMeters(ObjectProvider<MeterRegistry> applicationRegistry) {
        this.applicationRegistry = applicationRegistry;
    }

    /** The registry is attached late, because its own dependencies may use the client. */
    @Override
    public void afterSingletonsInstantiated() {
        applicationRegistry.ifUnique(registry::add);
    }

    @Override
    public void onAcquire(List<String> names, Outcome outcome, Duration waited) {
        registry.timer("lease.client.acquire", "outcome", outcome.name().toLowerCase(Locale.ROOT)).record(waited);
    }

    @Override
    public void onRelease(List<String> names, Duration held) {
        registry.timer("lease.client.hold").record(held);
    }

    @Override
    public void onLoss(List<String> names, LeaseLostException loss) {
        registry.counter("lease.client.lost").increment();
    }

    @Override
    public void acquireEnded(LeaseMethod method, String outcome, long startNanos) {
        registry.timer("lease.method.acquire", "method", method.toString(), "outcome", outcome)
            .record(System.nanoTime() - startNanos, TimeUnit.NANOSECONDS);
    }

    @Override
    public Runnable holdStarted(LeaseMethod method, Lease lease) {
        Tags tags = Tags.of("method", method.toString());
        var lost = registry.counter("lease.method.lost", tags);
        var finished = registry.timer("lease.method.hold", tags);
        var active = registry.more().longTaskTimer("lease.method.active", tags).start();
        long start = System.nanoTime();
        lease.onLost(loss -> lost.increment());
        return () -> {
            active.stop();
            finished.record(System.nanoTime() - start, TimeUnit.NANOSECONDS);
        };
    }
}
