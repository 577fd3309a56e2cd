package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertThrowsExactly;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.IntStream;
import leasestore.client.Relay.Action;
import org.junit.jupiter.api.Test;

class AcquireTest extends StoreFixture {
    @Test
    void aLeaseExcludesOthersAndItsOwnClientUntilItIsClosed() {
        long first;
        try (Lease lease = client.lease(name).acquire()) {
            first = lease.token();
            assertEquals(first, send("LEASE.GET", name).number(1));
            var held = assertThrows(LeaseHeldException.class, other.lease(name)::acquire);
            assertEquals(client.owner(), held.owner());
            assertMentions(held, name);
            assertTrue(client.lease(name).tryAcquire().isEmpty());
        }
        assertTrue(other.lease(name).acquire().token() > first);
    }

    @Test
    void aNameIsSentAsText() {
        String odd = name + " \r\n*1\r\n\"é🔒 WAIT 5";
        assertEquals(client.lease(odd).acquire().token(), send("LEASE.GET", odd).number(1));
        assertTrue(isFree(name));
    }

    @Test
    void badArgumentsAreRefusedBeforeAnythingIsSent() {
        for (String bad : new String[] {null, "", "é".repeat(513), "half \ud83d"}) {
            assertMentions(assertThrows(IllegalArgumentException.class, () -> client.lease(bad)), "lease name");
        }
        assertThrows(IllegalArgumentException.class, () -> client.leases(List.of()));
        assertThrows(IllegalArgumentException.class, () -> client.leases(List.of(name, name)));
        assertThrows(IllegalArgumentException.class, () -> client.leases(IntStream.range(0, 65).mapToObj(i -> name + i).toList()));
        LeaseRequest request = client.lease(name);
        assertMentions(assertThrows(IllegalArgumentException.class, () -> request.ttl(Duration.ofMillis(20))), name, "21 ms");
        assertMentions(assertThrows(IllegalArgumentException.class, () -> request.waitUpTo(Duration.ofMillis(-1))), name);
        assertMentions(assertThrows(IllegalArgumentException.class, () -> request.semaphore(2, 3)), name);
        assertEquals(0, relay.count("LEASE.ACQUIRE"));
    }

    @Test
    void theLongestDurationsDoNotOverflow() {
        Duration forever = Duration.ofSeconds(Long.MAX_VALUE);
        Lease held = other.lease(name).acquire();
        var waiter = acquireInBackground(client.lease(name).ttl(forever).waitUpTo(forever));
        awaitWaiters(1);
        held.release();
        assertTrue(waiter.join().remaining().toDays() > 365);
    }

    @Test
    void severalNamesAreGrantedTogetherOrNotAtAll() {
        List<String> names = List.of(name, name + ":b");
        try (Lease held = other.lease(names.get(1)).acquire()) {
            assertTrue(client.leases(names).tryAcquire().isEmpty());
            assertTrue(isFree(name) && held.isValid());
        }
        try (Lease both = client.leases(names).acquire()) {
            names.forEach(each -> assertEquals(send("LEASE.GET", each).number(1), both.token(each)));
            assertThrows(IllegalArgumentException.class, () -> both.token("another"));
        }
        assertTrue(names.stream().allMatch(this::isFree));
    }

    @Test
    void coHoldersShareAFencingTokenAndReleaseWithTheirOwn() {
        Lease first = client.lease(name).shared().acquire();
        Lease second = client.lease(name).shared().acquire();
        assertEquals(first.token(), second.token());
        second.release();
        assertTrue(other.lease(name).tryAcquire().isEmpty());
        first.release();
        assertTrue(other.lease(name).acquire().token() > first.token());
    }

    @Test
    void aSemaphoreGrantsUpToItsLimit() {
        client.lease(name).semaphore(3, 2).acquire();
        assertTrue(client.lease(name).semaphore(3, 2).tryAcquire().isEmpty());
        assertTrue(client.lease(name).semaphore(3, 1).tryAcquire().isPresent());
        assertMentions(assertThrowsExactly(LeaseException.class, client.lease(name).semaphore(9, 1)::acquire), name, "limit");
    }

    @Test
    void aLostReplyIsRetriedUnderTheSameRequestId() {
        relay.onReply = Relay.once("granted", Action.DISCONNECT);
        Lease lease = client.lease(name).acquire();
        assertTrue(relay.count("LEASE.ACQUIRE") > 1);
        assertEquals(1, send("LEASE.HISTORY", name).size());
        assertEquals(lease.token(), send("LEASE.GET", name).number(1));
    }

    @Test
    void anUnansweredAcquireIsUnknownAndIsCancelledOnceTheStoreIsBack() {
        relay.onReply = reply -> {
            if (!reply.contains("granted")) {
                return Action.PASS;
            }
            relay.onRequest = request -> Action.DISCONNECT;
            skip(Duration.ofMinutes(2));
            return Action.DISCONNECT;
        };
        assertMentions(assertThrows(UnknownOutcomeException.class, client.lease(name)::acquire), name, relay.address());
        assertFalse(isFree(name));
        relay.comeBack();
        await(() -> isFree(name));
    }

    @Test
    void anAttemptThatArrivesAfterItsRetryWasRefusedTakesNothing() throws IOException {
        Lease held = other.lease(name).acquire();
        relay.onRequest = Relay.once("LEASE.ACQUIRE", Action.DISCONNECT);
        assertThrows(LeaseHeldException.class, client.lease(name)::acquire);
        client.close();
        held.release();
        String late = relay.requests.stream().filter(text -> text.contains("LEASE.ACQUIRE")).findFirst().orElseThrow();
        try (Socket socket = Relay.connect(STORE.address())) {
            socket.getOutputStream().write((late + "QUIT\r\n").getBytes(StandardCharsets.ISO_8859_1));
            assertTrue(new String(socket.getInputStream().readAllBytes(), StandardCharsets.ISO_8859_1).contains("ended"));
        }
        assertTrue(isFree(name));
    }

    @Test
    void theDeadlineCountsFromTheSend() {
        relay.onReply = reply -> {
            skip(Duration.ofMinutes(reply.contains("granted") ? 15 : 0));
            return Action.PASS;
        };
        assertTrue(client.lease(name).acquire().remaining().compareTo(Duration.ofMinutes(45)) < 0);
    }

    @Test
    void aGrantThatArrivesAfterItsDeadlineIsNotReturned() {
        relay.onReply = reply -> {
            skip(reply.contains("granted") ? HOUR : Duration.ZERO);
            return Action.PASS;
        };
        assertThrows(LeaseLostException.class, client.lease(name)::acquire);
        await(() -> isFree(name));
    }

    @Test
    void anInterruptedAcquireLeavesNoLeaseThoughItWasGranted() {
        Thread caller = Thread.currentThread();
        relay.onReply = reply -> {
            if (!reply.contains("granted")) {
                return Action.PASS;
            }
            caller.interrupt();
            return Action.DISCONNECT;
        };
        var error = assertThrowsExactly(LeaseException.class, client.lease(name)::acquire);
        assertTrue(Thread.interrupted());
        assertInstanceOf(InterruptedException.class, error.getCause());
        await(() -> isFree(name));
    }

    @Test
    void contendingThreadsNeverOverlapAndSeeRisingTokens() {
        var inside = new AtomicInteger();
        var last = new AtomicLong();
        IntStream.range(0, 32).mapToObj(thread -> CompletableFuture.runAsync(() -> {
            for (int i = 0; i < 10; i++) {
                try (Lease lease = other.lease(name).waitUpTo(HOUR).acquire()) {
                    assertEquals(1, inside.incrementAndGet());
                    assertTrue(last.getAndSet(lease.token()) < lease.token());
                    inside.decrementAndGet();
                }
            }
        }, Threads.POOL)).toList().forEach(CompletableFuture::join);
    }
}
