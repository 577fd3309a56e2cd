package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import org.junit.jupiter.api.Test;

class FailFastTest extends StoreFixture {
    @Test
    void aShortOutageFailsNoCall() throws IOException {
        relay.goDown();
        var call = acquireInBackground(client.lease(name).failFast());
        long seen = relay.requests.size();
        await(() -> relay.requests.size() > seen + 2);
        relay.comeBack();
        assertTrue(call.join().isValid());
    }

    @Test
    void aLongOutageEndsTheWaitsAndFailsNewCallsUntilTheStoreIsBack() throws IOException {
        Lease holder = other.lease(name).acquire();
        LeaseRequest request = client.lease(name).waitUpTo(Duration.ofDays(365)).failFast();
        var waiters = enqueue(20, request);
        awaitWaiters(1);
        relay.goDown();
        await(() -> {
            skip(Duration.ofMinutes(1));
            return waiters.get(0).isDone();
        });
        waiters.forEach(waiter -> assertFails(StoreUnavailableException.class, waiter));
        assertMentions(assertThrows(StoreUnavailableException.class, request::acquire), "has been unavailable");

        relay.comeBack();
        await(() -> acquireInBackground(client.lease(name + "-free").failFast()).exceptionally(error -> null).join() != null);
        holder.release();
    }
}
