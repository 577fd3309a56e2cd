package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Test;

class ScopedWorkTest extends StoreFixture {
    @Test
    void theResultOrExceptionOfTheWorkIsPassedOnAfterTheRelease() {
        assertEquals(client.owner(), client.lease(name).call(lease -> send("LEASE.GET", name).text(0)));
        var failure = new IOException("disk full");
        assertSame(failure, assertThrows(IOException.class, () -> client.lease(name).run(lease -> {
            throw failure;
        })));
        assertTrue(isFree(name));
    }

    @Test
    void aLossDuringTheWorkIsThrown() {
        assertMentions(assertThrows(LeaseLostException.class, () -> client.lease(name).run(lease -> send("LEASE.FORCE", name))), "forced");
        assertMentions(assertThrows(LeaseLostException.class, () -> client.lease(name).run(lease -> skip(HOUR))), "deadline");
    }

    @Test
    void aFutureKeepsTheLeaseAlsoIfItsCallerGivesUp() {
        var work = new CompletableFuture<String>();
        client.lease(name).call(lease -> work).cancel(true);
        assertFalse(isFree(name));
        work.complete("done");
        assertTrue(isFree(name));

        var minimal = new CompletableFuture<String>();
        CompletionStage<String> stage = minimal.minimalCompletionStage();
        assertSame(stage, client.lease(name).call(lease -> stage));
        assertFalse(isFree(name));
        minimal.complete("done");
        assertTrue(isFree(name));
    }

    @Test
    void theResultOfAFutureFollowsTheRelease() {
        var work = new CompletableFuture<String>();
        CompletableFuture<String> seen = client.lease(name).call(lease -> work).thenApply(value -> value + " " + isFree(name));
        work.complete("free:");
        assertEquals("free: true", seen.join());
        var failure = new IOException("disk full");
        assertSame(failure, assertFails(IOException.class, client.lease(name).call(lease -> CompletableFuture.failedFuture(failure))));
        assertTrue(isFree(name));
    }

    @Test
    void aPlainFutureMustBeFinished() {
        var task = new FutureTask<String>(() -> "done");
        assertMentions(assertThrows(IllegalStateException.class, () -> client.lease(name).call(lease -> task)), "CompletableFuture");
        assertTrue(isFree(name));
        task.run();
        assertSame(task, client.lease(name).call(lease -> task));
    }

    @Test
    void aLossFailsTheFuture() {
        var work = new CompletableFuture<String>();
        CompletableFuture<String> result = client.lease(name).call(lease -> work);
        send("LEASE.FORCE", name);
        work.complete("done");
        assertFails(LeaseLostException.class, result);
    }

    @Test
    void aThreadCanWaitForTheLeaseOfItsEarlierFuture() {
        var work = new CompletableFuture<Void>();
        LeaseRequest request = client.lease(name).waitUpTo(ChronoUnit.FOREVER.getDuration());
        request.call(lease -> work);
        work.completeAsync(() -> {
            awaitWaiters(1);
            return null;
        }, Threads.POOL);
        request.run(lease -> assertTrue(work.isDone()));
    }

    @Test
    void closingWaitsForTheWorkAndKeepsRenewingItsLease() {
        FenceClient closing = closeLater(builder(relay.address()).closeTimeout(HOUR).connect());
        Lease plain = closing.lease(name + ":plain").acquire();
        var close = new CompletableFuture<Void>();
        closing.lease(name).run(lease -> {
            CompletableFuture.runAsync(closing::close, Threads.POOL).thenAccept(close::complete);
            lossOf(plain).join();
            plain.close();
            assertMentions(assertThrows(LeaseException.class, closing.lease(plain.name())::acquire), "closed");
            skip(Duration.ofMinutes(25));
            await(() -> lease.remaining().toMinutes() > 50);
            assertFalse(close.isDone() || isFree(name));
        });
        close.join();
        assertTrue(isFree(name));
        assertFalse(isFree(plain.name()));
    }

    @Test
    void afterTheCloseTimeoutTheLeaseIsLostAndLeftToExpire() {
        FenceClient closing = closeLater(builder(relay.address()).closeTimeout(Duration.ZERO).connect());
        var lost = assertThrows(LeaseLostException.class,
            () -> closing.lease(name).run(lease -> CompletableFuture.runAsync(closing::close, Threads.POOL).join()));
        assertMentions(lost, name, "close timeout");
        assertFalse(isFree(name));
    }

    @Test
    void theWorkItselfMayCloseTheClient() {
        client.lease(name).run(lease -> {
            client.close();
            client.close();
            assertTrue(lease.isValid() && !isFree(name));
        });
        assertTrue(isFree(name));
    }
}
