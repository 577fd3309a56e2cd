package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

class ThrottleTest extends StoreFixture {
    private static final int LIMIT = Throttle.MAX_IN_FLIGHT;

    @Test
    void acquiresInFlightAreBoundedAndDelayNoRenewal() {
        Lease kept = client.lease(name).acquire();
        relay.requests.clear();
        var replies = relay.delayReplies("granted");
        var calls = IntStream.range(0, LIMIT + 20).mapToObj(i -> acquireInBackground(client.lease(name + i))).toList();
        await(() -> client.acquireThrottle.permits.waiting() == 20 && relay.count("LEASE.ACQUIRE") == LIMIT);
        // This is also far more than the queued calls' timeout.
        skip(Duration.ofMinutes(25));
        await(() -> kept.remaining().toMinutes() > 50);
        var release = CompletableFuture.runAsync(kept::release, Threads.POOL);
        await(() -> isFree(name));
        replies.complete(null);
        release.join();
        calls.forEach(call -> assertTrue(call.join().isValid()));
    }

    @Test
    void aCallThatGetsNoPermitDuringAnOutageIsUnavailable() throws IOException {
        relay.goDown();
        FenceClient impatient = closeLater(builder(relay.address()).operationTimeout(Duration.ofMillis(50)).build());
        assertThrows(StoreUnavailableException.class, impatient.lease(name)::acquire);
        IntStream.range(0, LIMIT).forEach(i -> impatient.acquireThrottle.permits.request());
        assertMentions(assertThrows(StoreUnavailableException.class, impatient.lease(name)::acquire), relay.address());
    }

    @Test
    void permitsPassInOrderAndSkipACallerThatHasLeft() {
        var permits = new Permits(1);
        List<CountDownLatch> callers = IntStream.range(0, 4).mapToObj(i -> permits.request()).toList();
        permits.release(callers.get(1));
        permits.release(callers.get(0));
        assertEquals(List.of(0L, 1L, 0L, 1L), callers.stream().map(CountDownLatch::getCount).toList());
    }
}
