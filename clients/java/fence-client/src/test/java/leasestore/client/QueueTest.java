package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class QueueTest extends StoreFixture {
    private LeaseRequest waiting() {
        return client.lease(name).waitUpTo(HOUR);
    }

    @ParameterizedTest
    @ValueSource(strings = {"exclusive", "shared", "semaphore", "several"})
    void onlyTheFirstCallForANameAsksTheStore(String mode) {
        LeaseRequest request = switch (mode) {
            case "shared" -> waiting().shared();
            case "semaphore" -> waiting().semaphore(2, 1);
            case "several" -> client.leases(List.of(name, name + ":b")).waitUpTo(HOUR);
            default -> waiting();
        };
        Lease held = other.lease(name).acquire();
        var first = enqueue(request);
        awaitWaiters(1);
        var rest = enqueue(10, request);
        client.ping();
        assertEquals(2, relay.count("LEASE.(ACQUIRE|LOCK)"));
        held.release();
        first.join().release();
        rest.stream().map(call -> call.thenAccept(Lease::release)).toList().forEach(CompletableFuture::join);
    }

    @Test
    void clientsTakeTurns() {
        Lease held = other.lease(name).acquire();
        var own = enqueue(2, waiting());
        awaitWaiters(1);
        var rival = enqueue(other.lease(name).waitUpTo(HOUR));
        awaitWaiters(2);
        held.release();
        own.get(0).join().release();
        rival.join().release();
        assertTrue(own.get(1).join().token() > rival.join().token());
    }

    @Test
    void manyCallsForOneNameUseOneWaitConnection() {
        FenceClient limited = closeLater(builder(relay.address()).maxWaiters(2).connect());
        other.leases(List.of(name, name + ":crowded")).acquire();
        enqueue(10, limited.lease(name + ":crowded").waitUpTo(HOUR));
        enqueue(limited.lease(name).waitUpTo(HOUR));
        awaitWaiters(1);
    }

    @Test
    void uncontendedCoHoldersAskConcurrently() {
        var replies = relay.delayReplies("granted");
        var readers = enqueue(5, waiting().shared());
        var permits = enqueue(5, client.lease(name + ":b").semaphore(5, 1).waitUpTo(HOUR));
        await(() -> relay.count("LEASE.LOCK") == 10);
        replies.complete(null);
        readers.forEach(call -> assertTrue(call.join().isValid()));
        permits.forEach(call -> assertTrue(call.join().isValid()));
    }

    @Test
    void aBacklogOfCoHoldersSoonAsksConcurrentlyAgain() {
        var queues = new NameQueues(client.settings.clock());
        LeaseRequest request = waiting().semaphore(10, 1);
        var first = queues.join(request, 0);
        first.held("another owner");
        var backlog = new ArrayList<>(IntStream.range(0, 25).mapToObj(i -> queues.join(request, 0)).toList());
        first.leave(client.owner());
        for (int expected : new int[] {1, 2, 4, 8, 10}) {
            // Their waits have ended, so awaitTurn does not block.
            var asking = backlog.stream().filter(ticket -> assertDoesNotThrow(ticket::awaitTurn)).toList();
            assertEquals(backlog.subList(0, expected), asking);
            asking.forEach(ticket -> ticket.leave(client.owner()));
            backlog.removeAll(asking);
        }
    }

    @Test
    void aReaderDoesNotOvertakeAQueuedWriter() {
        Lease held = other.lease(name).acquire();
        var early = enqueue(3, waiting().shared());
        var writer = enqueue(waiting());
        var late = enqueue(waiting().shared());
        held.release();
        early.stream().map(CompletableFuture::join).toList().forEach(Lease::release);
        writer.join().release();
        assertTrue(late.join().token() > writer.join().token());
    }

    @Test
    void overlappingRequestsAreGrantedInOrder() {
        Lease held = other.lease(name).acquire();
        String second = name + ":b";
        var calls = List.of(List.of(name), List.of(name, second), List.of(second), List.of(second, name)).stream()
            .map(names -> enqueue(client.leases(names).waitUpTo(HOUR))).toList();
        held.release();
        calls.forEach(call -> call.join().release());
        List<Long> tokens = calls.stream().map(call -> call.join().token()).toList();
        assertEquals(tokens.stream().sorted().toList(), tokens);
    }

    @Test
    void waitsThatEndInTheQueueShareOneRequestForTheHolder() {
        other.lease(name).acquire();
        enqueue(waiting());
        awaitWaiters(1);
        skip(Duration.ofSeconds(1));
        var replies = relay.delayReplies("held");
        var calls = enqueue(30, client.lease(name).waitUpTo(Duration.ofMillis(1)));
        replies.complete(null);
        calls.forEach(call -> assertEquals(other.owner(), assertFails(LeaseHeldException.class, call).owner()));
        assertEquals(3, relay.count("LEASE.ACQUIRE"));
    }

    @Test
    void aWaitThatEndsInTheQueueDuringAnOutageIsUnavailable() throws IOException {
        relay.goDown();
        FenceClient impatient = closeLater(builder(relay.address()).operationTimeout(Duration.ofMillis(100)).build());
        var first = enqueue(impatient.lease(name).waitUpTo(HOUR));
        enqueue(10, impatient.lease(name).waitUpTo(Duration.ofMillis(50)))
            .forEach(call -> assertMentions(assertFails(StoreUnavailableException.class, call), name, relay.address()));
        relay.comeBack();
        assertTrue(first.join().isValid());
    }

    @Test
    void theNextCallTakesOverFromOneThatGivesUp() {
        Lease held = other.lease(name).acquire();
        var first = enqueue(client.lease(name).waitUpTo(Duration.ofMillis(200)));
        var second = enqueue(waiting());
        assertFails(LeaseHeldException.class, first);
        awaitWaiters(1);
        held.release();
        assertTrue(second.join().isValid());
    }

    @Test
    void closingEndsQueuedCallsWithoutARequestForEach() {
        other.lease(name).acquire();
        var calls = enqueue(10, waiting());
        awaitWaiters(1);
        client.close();
        calls.forEach(call -> assertMentions(assertFails(LeaseException.class, call), "closed"));
        assertEquals(1, relay.count("LEASE.CANCEL"));
    }
}
