package leasestore.spring.ledger;

import io.micrometer.core.instrument.Counter;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.composite.CompositeMeterRegistry;
import java.time.Duration;
import java.util.Map;
import leasestore.ledger.LedgerListener;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.SmartInitializingSingleton;

/** The ledger's meters. Players and events are not tags, because their number has no bound. */
final class LedgerMeters implements LedgerListener, SmartInitializingSingleton {
    private final CompositeMeterRegistry registry = new CompositeMeterRegistry();
    private final Counter unfenced = registry.counter("ledger.client.unfenced");
    private final Counter takeovers = registry.counter("ledger.client.takeovers");
    private final Counter owed = registry.counter("ledger.client.owed");
    private final ObjectProvider<MeterRegistry> applicationRegistry;

    LedgerMeters(ObjectProvider<MeterRegistry> applicationRegistry) {
        this.applicationRegistry = applicationRegistry;
    }

    /** The registry is attached late, because its own dependencies may use the ledger. */
    @Override
    public void afterSingletonsInstantiated() {
        applicationRegistry.ifUnique(registry::add);
    }

    @Override
    public void onCall(String operation, String outcome, Duration latency) {
        registry.timer("ledger.client.calls", "operation", operation, "outcome", outcome).record(latency);
    }

    @Override
    public void onUnfencedGrant() {
        unfenced.increment();
    }

    @Override
    public void onTakeover(int transactions) {
        takeovers.increment(transactions);
    }

    @Override
    public void onOwed(Map<String, Long> amounts) {
        owed.increment();
    }
}
