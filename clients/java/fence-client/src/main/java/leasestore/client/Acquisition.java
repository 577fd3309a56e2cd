package leasestore.client;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** One acquire in progress. All of its attempts share a request id, and it cancels that id unless it returns a lease. */
final class Acquisition {
    private static final Logger LOG = LoggerFactory.getLogger(Acquisition.class);
    /** The store keeps a disconnected waiter's place for this long. A poll would give it up. */
    private static final long PLACE_KEPT = 2 * Clock.SECOND;
    /** A failover is over before the first warning. */
    private static final long WARN_AFTER = 3 * Clock.SECOND;
    private static final long WARN_EVERY = 30 * Clock.SECOND;

    /** What the previous attempt showed, which decides how the next one is sent. */
    private enum State {
        /** The name may be free: ask on the shared connection. */
        UNTRIED,
        /** The name is held: join the store's queue. */
        HELD,
        /** A wait lost its connection: resume it, to keep its place. */
        DISCONNECTED
    }

    private final FenceClient client;
    private final LeaseRequest request;
    private final Settings settings;
    private final Clock clock;
    private final String operation;
    private final long ttl;
    private final long startedAt;
    private final long waitUntil;
    private volatile String id;
    /** Whether the store may have a grant or a waiter under the id, now or when a delayed attempt arrives. */
    private volatile boolean needsCancel;
    /** Null for a call that does not wait. */
    private NameQueues.Ticket ticket;
    /** Null until the call needs a connection to wait on. */
    private CountDownLatch waitPermit;
    private State state;
    private long disconnectedAt;
    private long warnAt;

    Acquisition(FenceClient client, LeaseRequest request) {
        this.client = client;
        this.request = request;
        settings = client.settings;
        clock = settings.clock();
        operation = "acquire " + request;
        ttl = request.policy.limitTtl(request.ttl);
        startedAt = clock.now();
        waitUntil = startedAt + request.wait;
        id = client.nextRequestId();
    }

    Lease run() {
        try {
            Lease lease = acquire();
            settings.listeners().granted(request.names, clock.now() - startedAt);
            return lease;
        } catch (LeaseException error) {
            settings.listeners().failed(request.names, error, clock.now() - startedAt);
            throw error;
        }
    }

    /**
     * Ends the wait or the grant, and makes the store refuse copies of the request that arrive later. It has no effect
     * once the lease has been handed over.
     */
    synchronized void cancel() {
        if (needsCancel) {
            for (String name : request.names) {
                List<String> command = List.of("LEASE.CANCEL", name, settings.owner(), "REQ", id);
                client.cleanup.send(name, () -> command);
            }
            needsCancel = false;
        }
    }

    private Lease acquire() {
        client.checkOpen(operation);
        client.acquisitions.add(this);
        ticket = request.wait > 0 ? client.queues.join(request, waitUntil) : null;
        Lease lease = null;
        try {
            lease = askUntilValid();
            return lease;
        } catch (StoreUnavailableException | UnknownOutcomeException error) {
            if (request.failFast) {
                client.outages.confirm();
                client.outages.check(operation);
            }
            throw error;
        } catch (InterruptedException error) {
            throw FenceClient.interrupted(operation, error);
        } finally {
            if (waitPermit != null) {
                client.waitLimit.permits.release(waitPermit);
            }
            if (ticket != null) {
                ticket.leave(lease == null ? null : settings.owner());
            }
            cancel();
            client.acquisitions.remove(this);
        }
    }

    private Lease askUntilValid() throws InterruptedException {
        while (true) {
            try {
                return ask();
            } catch (LeaseLostException lost) {
                if (waitLeft() == 0) {
                    throw lost;
                }
                client.checkOpen(operation);
                LOG.warn("{}; waiting for it again", lost.getMessage());
                cancel();
                id = client.nextRequestId();
            }
        }
    }

    /**
     * Asks on the shared connection first. Only a request that must wait takes a connection of its own, and one that
     * cannot get a connection polls instead.
     */
    private Lease ask() throws InterruptedException {
        var retry = new Retry(clock, operation, Math.max(settings.operationTimeout(), waitLeft()));
        state = State.UNTRIED;
        warnAt = clock.now() + WARN_AFTER;
        while (true) {
            if (ticket != null && !ticket.mayAsk()) {
                awaitTurn(retry);
            }
            if (request.failFast) {
                client.outages.check(operation);
            }
            boolean blocking = state != State.UNTRIED && waitLeft() > 0 && client.waitLimit.await(waitPermit(), waitLeft());
            long attemptedAt = clock.now();
            try {
                Reply reply = blocking ? waitAtStore() : client.acquireThrottle.call(retry, this::tryAtStore);
                if (!reply.text(0).equals("held")) {
                    return granted(reply);
                }
                needsCancel = retry.inDoubt();
                held(reply.text(3));
            } catch (CallFailure failure) {
                needsCancel = retry.inDoubt() || failure.mayHaveApplied();
                if (blocking) {
                    waitFailed(failure, retry, attemptedAt);
                } else {
                    tryFailed(failure);
                }
                if (request.failFast) {
                    client.outages.failed(failure);
                }
                retry.failed(failure);
                warn(failure);
            }
        }
    }

    /** Returns when this call may ask the store, or throws its result if the wait ends in the client's queue. */
    private void awaitTurn(Retry retry) throws InterruptedException {
        state = State.UNTRIED;
        if (ticket.awaitTurn()) {
            warnAt = clock.now() + WARN_AFTER;
            // The previous call has probably just been granted, so asking without a wait would waste a commit.
            if (request.mode.isExclusive() && waitPermit().getCount() == 0) {
                state = State.HELD;
            }
            return;
        }
        NameQueues.Result result = ticket.awaitResult(retry.deadline());
        if (result != null && result.failure() != null) {
            throw retry.result(result.failure().asNotSent());
        }
        if (result != null && result.holder() != null) {
            throw heldBy(result.holder());
        }
    }

    private CountDownLatch waitPermit() {
        if (waitPermit == null) {
            waitPermit = client.waitLimit.permits.request();
        }
        return waitPermit;
    }

    private Reply tryAtStore() throws CallFailure, InterruptedException {
        beginAttempt();
        return checkSent(client.cluster.call(() -> command(0), settings.requestTimeout()));
    }

    private Reply waitAtStore() throws CallFailure, InterruptedException {
        beginAttempt();
        return checkSent(client.cluster.callBlocking(() -> command(waitLeft()), waitLeft()));
    }

    /** A command that was withheld fails with the error that a restored store uses. */
    private Reply checkSent(Reply reply) throws CallFailure {
        if (reply.value() == null) {
            long leftMs = client.cluster.guard.holdOffLeft(ttl) / Clock.MILLISECOND;
            String cause = "the cluster id changed, and a lease of the old cluster may be valid for another " + leftMs + " ms";
            throw new CallFailure(CallFailure.Kind.BUSY, "HOLDOFF " + cause, null);
        }
        return reply;
    }

    /** A concurrent close either prevents the attempt or cancels it. */
    private synchronized void beginAttempt() throws InterruptedException {
        client.checkOpen(operation);
        if (Thread.interrupted()) {
            throw new InterruptedException();
        }
        needsCancel = true;
    }

    private void held(String holder) {
        if (ticket != null) {
            ticket.held(holder);
        }
        if (waitLeft() == 0) {
            throw heldBy(holder);
        }
        state = State.HELD;
    }

    private LeaseHeldException heldBy(String holder) {
        return new LeaseHeldException(String.join(", ", request.names), holder, client.selfWaits.hint(request));
    }

    private void tryFailed(CallFailure failure) {
        state = State.UNTRIED;
        // A final refusal concerns only this request.
        if (ticket != null && !failure.isFinal()) {
            ticket.failed(failure);
        }
    }

    private void waitFailed(CallFailure failure, Retry retry, long attemptedAt) {
        long now = clock.now();
        if (failure.mayHaveApplied()) {
            state = State.DISCONNECTED;
            disconnectedAt = now;
            if (now - attemptedAt >= WARN_AFTER) {
                // The request was in the queue until now, so an outage counts from here.
                retry.extend(settings.operationTimeout());
                warnAt = now + WARN_AFTER;
            }
        } else if (state == State.HELD || (failure.kind == CallFailure.Kind.FULL && now - disconnectedAt > PLACE_KEPT)) {
            state = State.UNTRIED;
        }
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
        return request.names.size() == 1 && request.mode.isExclusive();
    }

    /** Returns null for one TTL after a change of cluster, which this request's own connection may have just revealed. */
    private List<String> command(long wait) {
        if (client.cluster.guard.holdOffLeft(ttl) > 0) {
            return null;
        }
        String ttlMs = Long.toString(ttl / Clock.MILLISECOND);
        var command = new ArrayList<String>();
        if (isPlain()) {
            command.addAll(List.of("LEASE.ACQUIRE", request.names.get(0), settings.owner(), ttlMs, "REQ", id));
        } else {
            command.addAll(List.of("LEASE.LOCK", Integer.toString(request.names.size())));
            command.addAll(request.names);
            command.addAll(List.of(settings.owner(), ttlMs, id));
            command.addAll(request.mode.options());
        }
        if (wait > 0) {
            command.addAll(List.of("WAIT", Clock.millisArgument(wait)));
        }
        return command;
    }

    private Lease granted(Reply reply) {
        if (reply.text(0).equals("ended")) {
            client.checkOpen(operation);
            throw new LeaseLostException(request.names.get(0), "it ended before the reply arrived (" + reply.text(2) + ")");
        }
        Window window = Window.of(ttl, reply.sent(), reply.number(3), reply.number(2));
        if (window.deadline() <= clock.now()) {
            throw new LeaseLostException(request.names.get(0), "the reply arrived after its deadline");
        }
        var loss = new CompletableFuture<LeaseLostException>();
        var holds = new ArrayList<Hold>();
        for (String name : request.names) {
            long token = isPlain() ? reply.number(1) : reply.item(4).item(holds.size()).number(0);
            long fencingToken = isPlain() ? token : reply.item(4).item(holds.size()).number(1);
            holds.add(new Hold(name, token, fencingToken, ttl, request.policy, window, clock, loss));
        }
        return handOver(holds, loss);
    }

    /** A concurrent close either fails this acquire or finds its lease. It never cancels a lease that the caller gets. */
    private synchronized Lease handOver(List<Hold> holds, CompletableFuture<LeaseLostException> loss) {
        client.checkOpen(operation);
        var lease = new Lease(client, request, holds, loss);
        holds.forEach(client.watchdog::add);
        if (request.policy.scoped()) {
            client.scopedLeases.add(lease);
        }
        needsCancel = false;
        return lease;
    }
}
