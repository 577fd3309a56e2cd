package leasestore.client;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import leasestore.client.Relay.Action;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledOnOs;
import org.junit.jupiter.api.condition.OS;

class ReconnectTest extends StoreFixture {
    /** The host name resolves to 127.0.0.3, 127.0.0.2 and the relay's address, in that order. */
    private FenceClientBuilder withThreeAddresses() {
        FenceClientBuilder builder = builder("store.invalid:" + relay.port());
        builder.resolver = host -> new InetAddress[] {
            InetAddress.getByName("127.0.0.3"), InetAddress.getByName("127.0.0.2"), InetAddress.getByName("127.0.0.1")};
        return builder;
    }

    @Test
    void connectRetriesAndDoesNotCountAPauseOfTheProcess() throws IOException {
        Relay late = closeLater(new Relay(STORE.address()));
        var attempts = new AtomicInteger();
        late.onRequest = request -> {
            if (attempts.incrementAndGet() > 4) {
                return Action.PASS;
            }
            skip(HOUR);
            return Action.DISCONNECT;
        };
        assertTrue(closeLater(builder(late.address()).connect()).lease(name).acquire().isValid());
    }

    @Test
    void anUnansweredAttemptIsRetriedEvenIfAPauseUsedUpTheTimeout() {
        var grants = new AtomicInteger();
        relay.onReply = reply -> {
            if (!reply.contains("granted") || grants.incrementAndGet() > 1) {
                return Action.PASS;
            }
            skip(Duration.ofMinutes(2));
            return Action.DISCONNECT;
        };
        assertEquals(client.lease(name).acquire().token(), send("LEASE.GET", name).number(1));
    }

    @Test
    void connectDoesNotRetryAWrongClusterId() {
        FenceClientBuilder pinned = patient(STORE.address()).operationTimeout(HOUR).clusterId("0123456789abcdef");
        assertMentions(assertThrows(StoreUnavailableException.class, pinned::connect), "pinned");
    }

    @Test
    @EnabledOnOs(value = OS.LINUX, disabledReason = "other systems have only one loopback address")
    void refusingAndSilentAddressesOfAHostAreSkipped() throws IOException {
        closeLater(new ServerSocket(relay.port(), 50, InetAddress.getByName("127.0.0.2")));
        assertTrue(closeLater(withThreeAddresses().requestTimeout(HOUR).connect()).lease(name).acquire().isValid());
    }

    @Test
    @EnabledOnOs(value = OS.LINUX, disabledReason = "other systems have only one loopback address")
    void anAddressThatGreetsButCannotServeIsLeft() throws IOException {
        Relay broken = closeLater(new Relay(STORE.address(), "127.0.0.3", relay.port()));
        broken.onRequest = request -> request.contains("LEASE.ACQUIRE") ? Action.DISCONNECT : Action.PASS;
        assertTrue(closeLater(withThreeAddresses().connect()).lease(name).acquire().isValid());
    }

    @Test
    void silentlyDroppedConnectionsAreReplacedWithinTheCall() {
        FenceClient quick = closeLater(builder(relay.address()).requestTimeout(Duration.ofSeconds(1)).connect());
        relay.dropSilently("PING");
        assertEquals(quick.lease(name).acquire().token(), send("LEASE.GET", name).number(1));
    }

    @Test
    void aMissedProbeEndsWaitsButNotARenewal() throws Exception {
        Cluster cluster = closeLater(builder(relay.address()).requestTimeout(Duration.ofSeconds(2)).connect()).cluster;
        var resume = relay.delayReplies("delayed");
        var renewal = new FutureTask<>(() -> cluster.renew(new CompletableFuture<>(), () -> List.of("ECHO", "delayed"), HOUR.toNanos()));
        var wait = new FutureTask<>(() -> cluster.callBlocking(() -> List.of("ECHO", "delayed"), HOUR.toNanos()));
        Threads.POOL.execute(renewal);
        Threads.POOL.execute(wait);
        await(() -> relay.count("delayed") == 2);

        relay.onRequest = request -> Action.DISCARD;
        assertThrows(ExecutionException.class, wait::get);
        resume.complete(null);
        assertArrayEquals("delayed".getBytes(UTF_8), (byte[]) renewal.get().value());
    }

    @Test
    void aSilentlyDroppedWaitConnectionIsNotReused() {
        for (int round = 0; round < 2; round++) {
            Lease held = other.lease(name).acquire();
            var waiter = enqueue(client.lease(name).waitUpTo(HOUR));
            awaitWaiters(1);
            held.release();
            waiter.join().release();
            relay.dropSilently("WAIT");
        }
        assertEquals(2, relay.count("WAIT"));
    }

    @Test
    void aWaitingConnectionDoesNotLookIdle() {
        Lease held = other.lease(name).acquire();
        var waiter = enqueue(client.lease(name).waitUpTo(HOUR));
        await(() -> relay.anyConnectionSent("(?s).*WAIT.*LEASE.LEADER.*"));
        held.release();
        assertTrue(waiter.join().isValid());
    }
}
