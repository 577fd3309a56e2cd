package leasestore.client;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** One acquire in progress. All of its attempts share a request id, and it cancels that id unless it returns a lease. */
final class Acquisition {
    private static final Logger LOG = LoggerFactory.getLogger(Acquisition.class);
    private static final long POLL_EVERY = 250 * Clock.MILLISECOND;
    /** The store keeps a disconnected waiter's place for this long. A poll would give it up. */
    private static final long PLACE_KEPT = 2 * Clock.SECOND;
    /** A failover is over before the first warning. */
    private static final long WARN_AFTER = 3 * Clock.SECOND;
    private static final long WARN_EVERY = 30 * Clock.SECOND;

    private final FenceClient client;
    private final LeaseRequest request;
    private final Settings settings;
    private final Clock clock;
    private final long waitUntil;
    private volatile String id;
    /** Whether the store may have a grant or a waiter under the id, now or when a delayed attempt arrives. */
    private boolean needsCancel;
    private boolean hasWaiterPermit;
    private long warnAt;

    Acquisition(FenceClient client, LeaseRequest request) {
        this.client = client;
        this.request = request;
        settings = client.settings;
        clock = settings.clock();
        waitUntil = clock.now() + request.wait;
        id = client.nextRequestId();
    }

    Lease run() {
        client.acquisitions.add(this);
        try {
            while (true) {
                try {
                    return ask();
                } catch (LeaseLostException lost) {
                    if (waitLeft() == 0) {
                        throw lost;
                    }
                    client.checkOpen("acquire " + request);
                    LOG.warn("{}; waiting for it again", lost.getMessage());
                    cancel();
                    id = client.nextRequestId();
                    needsCancel = false;
                }
            }
        } catch (InterruptedException error) {
            throw FenceClient.interrupted("acquire " + request, error);
        } finally {
            if (needsCancel) {
                cancel();
            }
            if (hasWaiterPermit) {
                client.waiterPermits.release();
            }
            client.acquisitions.remove(this);
        }
    }

    /** Ends the wait or the grant, and makes the store refuse copies of the request that arrive later. */
    void cancel() {
        request.names.forEach(name -> client.cleanup.send(List.of("LEASE.CANCEL", name, settings.owner(), "REQ", id)));
    }

    /**
     * Asks on the shared connection first. Only a request that must wait takes a connection of its own, and one that
     * cannot get a connection polls instead.
     */
    private Lease ask() throws InterruptedException {
        String operation = "acquire " + request;
        var retry = new Retry(clock, operation, Math.max(settings.operationTimeout(), waitLeft()));
        boolean held = false;
        boolean queued = false;
        long queuedAt = 0;
        warnAt = clock.now() + WARN_AFTER;
        while (true) {
            boolean blocking = (held || queued) && waitLeft() > 0 && takeWaiterPermit();
            client.checkOpen(operation);
            if (Thread.interrupted()) {
                throw new InterruptedException();
            }
            long started = clock.now();
            try {
                needsCancel = true;
                Reply reply = blocking
                    ? client.cluster.callBlocking(() -> command(waitLeft()), waitLeft())
                    : client.cluster.call(() -> command(0), settings.requestTimeout());
                if (!reply.text(0).equals("held")) {
                    return granted(reply);
                }
                needsCancel = retry.inDoubt();
                if (waitLeft() == 0) {
                    throw new LeaseHeldException(String.join(", ", request.names), reply.text(3));
                }
                held = true;
            } catch (CallFailure failure) {
                needsCancel = retry.inDoubt() || failure.mayHaveApplied();
                held = false;
                if (blocking && failure.mayHaveApplied()) {
                    queued = true;
                    queuedAt = clock.now();
                } else if (failure.kind == CallFailure.Kind.FULL && clock.now() - queuedAt > PLACE_KEPT) {
                    queued = false;
                }
                if (blocking && failure.mayHaveApplied() && clock.now() - started >= WARN_AFTER) {
                    // The request was in the queue until now, so an outage counts from here.
                    retry.extend(settings.operationTimeout());
                    warnAt = clock.now() + WARN_AFTER;
                }
                retry.failed(failure);
                warn(failure);
            }
        }
    }

    private boolean takeWaiterPermit() throws InterruptedException {
        long timeout = Math.min(waitLeft(), POLL_EVERY);
        hasWaiterPermit = hasWaiterPermit || client.waiterPermits.tryAcquire(timeout, TimeUnit.NANOSECONDS);
        return hasWaiterPermit;
    }

    private void warn(CallFailure failure) {
        if (waitLeft() > 0 && clock.now() >= warnAt) {
            LOG.warn("cannot queue for {}; retrying until the wait ends: {}", request, failure.getMessage());
            warnAt = clock.now() + WARN_EVERY;
        }
    }

    private long waitLeft() {
        return Math.max(0, waitUntil - clock.now());
    }

    /** Servers of every version know LEASE.ACQUIRE. */
    private boolean isPlain() {
        return request.names.size() == 1 && request.mode.isEmpty();
    }

    private List<String> command(long wait) {
        String ttl = Long.toString(request.ttl / Clock.MILLISECOND);
        var command = new ArrayList<String>();
        if (isPlain()) {
            command.addAll(List.of("LEASE.ACQUIRE", request.names.get(0), settings.owner(), ttl, "REQ", id));
        } else {
            command.addAll(List.of("LEASE.LOCK", Integer.toString(request.names.size())));
            command.addAll(request.names);
            command.addAll(List.of(settings.owner(), ttl, id));
            command.addAll(request.mode);
        }
        if (wait > 0) {
            command.addAll(List.of("WAIT", Long.toString((wait - 1) / Clock.MILLISECOND + 1)));
        }
        return command;
    }

    private Lease granted(Reply reply) {
        if (reply.text(0).equals("ended")) {
            client.checkOpen("acquire " + request);
            throw new LeaseLostException(request.names.get(0), "it ended before the reply arrived (" + reply.text(2) + ")");
        }
        Window window = Window.of(request.ttl, reply.sent(), reply.number(3), reply.number(2));
        if (window.deadline() <= clock.now()) {
            throw new LeaseLostException(request.names.get(0), "the reply arrived after its deadline");
        }
        var loss = new CompletableFuture<LeaseLostException>();
        var holds = new ArrayList<Hold>();
        for (String name : request.names) {
            long token = isPlain() ? reply.number(1) : reply.item(4).item(holds.size()).number(0);
            long fencingToken = isPlain() ? token : reply.item(4).item(holds.size()).number(1);
            holds.add(new Hold(name, token, fencingToken, request.ttl, window, clock, loss));
        }
        holds.forEach(client.watchdog::add);
        // Last, so that a concurrent close() either fails this acquire or finds its holds.
        client.checkOpen("acquire " + request);
        needsCancel = false;
        return new Lease(client, holds, loss);
    }
}
