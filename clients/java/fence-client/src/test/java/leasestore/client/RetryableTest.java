package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.junit.jupiter.api.Test;

/** A queue's consumer sets a message aside if its exception is not retryable. */
class RetryableTest extends StoreFixture {
    private static LeaseException refusal(String reply) {
        return new Retry(() -> 0, "acquire", 0).result(CallFailure.ofReply("node", reply));
    }

    @Test
    void aLimitOrAHoldOffIsRetryable() {
        for (String reply : new String[] {"LIMIT too many leases", "HOLDOFF after a restore"}) {
            assertEquals(LeaseException.class, refusal(reply).getClass());
            assertTrue(refusal(reply).isRetryable(), reply);
        }
    }

    @Test
    void aWrongPasswordOrRequestIsNotRetryable() {
        for (String reply : new String[] {"WRONGPASS", "NOPERM", "BADTTL"}) {
            assertFalse(refusal(reply).isRetryable(), reply);
        }
    }

    @Test
    void anotherClientCanRetryTheCallOfAClosedOne() {
        client.close();
        assertTrue(assertThrows(LeaseException.class, client.lease(name)::acquire).isRetryable());
        // This call was already past the client's own check.
        var retry = new Retry(client.settings.clock(), "read", HOUR.toNanos());
        assertTrue(assertThrows(LeaseException.class, () -> client.cluster.ask(retry, List.of("PING"))).isRetryable());
    }
}
