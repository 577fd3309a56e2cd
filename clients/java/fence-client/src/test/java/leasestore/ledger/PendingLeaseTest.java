package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;

/** Each lease here is the time that its acquire was allowed to wait. */
class PendingLeaseTest {
    private final Semaphore releases = new Semaphore(0);
    private volatile Runnable duringAcquire = () -> {};

    @Test
    void oneCallAtATimeWaitsWithItsConnection() {
        try (var first = stalledThreeTimes(); var second = stalledThreeTimes()) {
            var isWaiting = new CompletableFuture<Void>();
            var granted = new CompletableFuture<Void>();
            duringAcquire = () -> {
                if (isWaiting.complete(null)) {
                    granted.join();
                }
            };
            var waiter = WalletFixture.start(() -> first.tryToBegin(() -> true));
            isWaiting.join();
            assertTrue(second.tryToBegin(() -> true));
            granted.complete(null);
            assertTrue(waiter.join());
            assertEquals(Duration.ofSeconds(5), first.get());
            assertEquals(Duration.ZERO, second.get());
        }
    }

    @Test
    void aCallerThatCannotDisconnectGetsItsLeaseBack() {
        try (var pending = newPending()) {
            stall(pending);
            assertTrue(pending.afterConnect(false));
            assertTrue(pending.get().compareTo(Lanes.MAX_BLOCKED) > 0);
        }
    }

    private PendingLease<Duration> newPending() {
        return new PendingLease<>(Duration.ofMinutes(5), wait -> {
            duringAcquire.run();
            return wait;
        }, lease -> releases.release());
    }

    private PendingLease<Duration> stalledThreeTimes() {
        var pending = newPending();
        for (int restart = 0; restart < 2; restart++) {
            stall(pending);
            assertFalse(pending.tryToBegin(() -> true));
        }
        stall(pending);
        return pending;
    }

    /** Waits for a lease until the call has given up its own. */
    private void stall(PendingLease<Duration> pending) {
        pending.beforeConnect();
        PendingLease.acquireWithConnection(() -> {
            releases.acquireUninterruptibly();
            return null;
        });
    }
}
