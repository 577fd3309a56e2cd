package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;

class BackgroundReleaseTest extends StoreFixture {
    @Test
    void theReleasePrecedesTheNextAcquire() {
        for (int i = 0; i < 50; i++) {
            client.lease(name).acquire().releaseInBackground();
        }
        await(() -> isFree(name));
    }

    @Test
    void theCallerDoesNotWaitForTheReply() {
        Lease lease = client.lease(name).acquire();
        var resume = relay.delayReplies("released");
        lease.releaseInBackground();
        assertFalse(lease.isValid());
        resume.complete(null);
    }

    @Test
    void closingWaitsForTheRetryOfALostRelease() {
        Lease lease = client.lease(name).scoped().acquire();
        relay.onRequest = Relay.once("LEASE.RELEASE", Relay.Action.DISCONNECT);
        lease.releaseInBackground();
        client.close();
        assertTrue(isFree(name));
    }
}
