package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.IntStream;
import leasestore.client.Relay.Action;
import org.junit.jupiter.api.Test;

class HoldTest extends StoreFixture {
    private static final Duration PAST_RENEWAL = Duration.ofMinutes(25);

    private static boolean isRenewed(Lease lease) {
        return lease.remaining().toMinutes() > 50;
    }

    @Test
    void thousandsOfLeasesAreRenewedInFewRequests() {
        List<Lease> leases = IntStream.range(0, 40)
            .mapToObj(i -> client.leases(IntStream.range(0, 64).mapToObj(j -> name + ":" + i + ":" + j).toList()).acquire()).toList();
        skip(PAST_RENEWAL);
        await(() -> leases.stream().allMatch(HoldTest::isRenewed));
        assertEquals(3, relay.count("LEASE.MRENEW"));
    }

    @Test
    void renewalsContinueBesideAWaitAndABlockedLossCallback() {
        var entered = new CompletableFuture<Void>();
        var blocked = new CompletableFuture<Void>();
        Lease kept = client.lease(name).acquire();
        acquireInBackground(client.lease(name).waitUpTo(HOUR.multipliedBy(9)));
        awaitWaiters(1);
        client.lease(name + ":lost").acquire().onLost(lost -> {
            entered.complete(null);
            blocked.join();
        });
        send("LEASE.FORCE", name + ":lost");
        for (int i = 0; i < 3; i++) {
            skip(PAST_RENEWAL);
            entered.join();
            await(() -> isRenewed(kept));
        }
        blocked.complete(null);
    }

    @Test
    void aFailedRenewalIsRetried() {
        Lease lease = client.lease(name).acquire();
        relay.onReply = Relay.once("renewed", Action.DISCONNECT);
        skip(PAST_RENEWAL);
        await(() -> isRenewed(lease));
        assertTrue(relay.count("LEASE.MRENEW") > 1);
    }

    @Test
    void theFirstCheckAfterAPauseSeesTheLoss() {
        Lease lease = client.lease(name).acquire();
        // The watchdog cannot have noticed.
        synchronized (client.watchdog) {
            skip(HOUR);
            assertFalse(lease.isValid());
        }
        assertMentions(assertThrows(LeaseLostException.class, lease::check), name, "deadline");
        assertThrows(LeaseLostException.class, lease::release);
        await(() -> isFree(name));
    }

    @Test
    void theLossIsReportedWithARenewalInFlight() {
        Lease lease = client.lease(name).acquire();
        var loss = lossOf(lease);
        relay.onReply = reply -> reply.contains("renewed") ? Action.DISCARD : Action.PASS;
        skip(PAST_RENEWAL);
        await(() -> relay.count("LEASE.MRENEW") == 1);
        skip(Duration.ofMinutes(35));
        assertMentions(loss.join(), name, "deadline");
        assertFalse(isFree(name));
    }

    @Test
    void aLateRenewalDoesNotReviveALease() {
        var now = new AtomicLong();
        long ttl = 10 * Clock.SECOND;
        var clock = new Clock(now::get, now::get, now::get);
        var hold = new Hold(name, 1, 1, ttl, HoldPolicy.DEFAULT, Window.of(ttl, 0, 0, 10_000), clock, new CompletableFuture<>());
        now.set(ttl);
        hold.renewed(ttl - Clock.SECOND, 10_000);
        assertEquals(0, hold.remaining());
    }

    @Test
    void aForcedNameLosesTheLeaseWhileTheOthersAreKeptUntilItIsClosed() {
        Lease lease = client.leases(List.of(name, name + ":b")).acquire();
        send("LEASE.FORCE", name + ":b", "stuck");
        skip(PAST_RENEWAL);
        assertMentions(lossOf(lease).join(), name + ":b", "forced:stuck");
        assertFalse(lease.isValid() || isFree(name));
        lease.close();
        await(() -> isFree(name));
    }

    @Test
    void aReleaseReportsALossAndSparesTheSuccessor() {
        Lease lease = client.lease(name).acquire();
        send("LEASE.FORCE", name);
        Lease successor = client.lease(name).acquire();
        assertMentions(assertThrows(LeaseLostException.class, lease::release), "forced");
        assertEquals(successor.token(), send("LEASE.GET", name).number(1));
    }

    @Test
    void aReleaseWhoseReplyIsLostSucceeds() {
        Lease lease = client.lease(name).acquire();
        relay.onReply = Relay.once("released", Action.DISCONNECT);
        lease.release();
        assertTrue(relay.count("LEASE.RELEASE") > 1);
        assertTrue(isFree(name));
    }

    @Test
    void anUnconfirmedReleaseStopsRenewalsAndFinishesInTheBackground() {
        Lease lease = client.lease(name).acquire();
        Lease witness = client.lease("witness:" + name.hashCode()).acquire();
        var first = new AtomicBoolean(true);
        relay.onRequest = request -> {
            if (!request.contains("LEASE.RELEASE")) {
                return Action.PASS;
            }
            skip(first.getAndSet(false) ? PAST_RENEWAL : Duration.ZERO);
            return Action.DISCONNECT;
        };
        assertThrows(UnknownOutcomeException.class, lease::release);
        assertFalse(lease.isValid());
        await(() -> isRenewed(witness));
        assertTrue(relay.requests.stream().noneMatch(text -> text.matches("(?s).*LEASE.MRENEW[^*]*" + name + ".*")));
        relay.comeBack();
        await(() -> isFree(name));
    }

    @Test
    void anInterruptedThreadStillReleases() {
        Lease lease = client.lease(name).acquire();
        Thread.currentThread().interrupt();
        lease.release();
        assertTrue(Thread.interrupted());
        assertTrue(isFree(name));
    }
}
