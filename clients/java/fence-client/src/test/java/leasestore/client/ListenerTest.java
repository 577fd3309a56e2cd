package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Test;

class ListenerTest extends StoreFixture {
    private final List<String> events = new CopyOnWriteArrayList<>();
    private final LeaseListener recorder = new LeaseListener() {
        @Override
        public void onAcquire(List<String> names, Outcome outcome, Duration waited) {
            events.add(outcome + " " + waited.toMinutes());
        }

        @Override
        public void onRelease(List<String> names, Duration held) {
            events.add("released " + held.toMinutes());
        }

        @Override
        public void onLoss(List<String> names, LeaseLostException loss) {
            events.add("lost " + names);
        }
    };

    @Test
    void outcomesAreReportedWithTheirTimes() {
        FenceClient observed = closeLater(builder(relay.address()).listener(recorder).connect());
        Lease held = other.lease(name).acquire();
        observed.lease(name).tryAcquire();
        var waiter = enqueue(observed.lease(name).waitUpTo(HOUR));
        skip(Duration.ofMinutes(2));
        held.release();
        try (Lease lease = waiter.join()) {
            skip(Duration.ofMinutes(3));
            lease.release();
        }
        assertEquals(List.of("HELD 0", "GRANTED 2", "released 3"), events);
    }

    @Test
    void aLossIsReportedWhetherTheReleaseOrTheDeadlineRevealsIt() {
        FenceClient observed = closeLater(builder(relay.address()).listener(recorder).connect());
        try (Lease lease = observed.lease(name).acquire()) {
            send("LEASE.FORCE", lease.name());
        }
        observed.lease(name).acquire();
        skip(HOUR);
        await(() -> events.stream().filter(("lost " + List.of(name))::equals).count() == 2);
    }

    @Test
    void aFailingListenerAffectsNeitherTheLeaseNorOtherListeners() {
        var failing = new LeaseListener() {
            @Override
            public void onRelease(List<String> names, Duration held) {
                throw new IllegalStateException("expected by the test");
            }
        };
        closeLater(builder(relay.address()).listener(failing).listener(recorder).connect()).lease(name).acquire().release();
        assertTrue(isFree(name));
        assertEquals(List.of("GRANTED 0", "released 0"), events);
    }
}
