package leasestore.client;

import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.Supplier;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * A lease on one or more names. The client renews it until it is closed or lost. Any thread may use it.
 *
 * <p>A process can pause between any check and its write, so send {@link #token()} with every read and write, and let the
 * resource refuse tokens below the highest that it has seen.
 */
public final class Lease implements AutoCloseable {
    private static final Logger LOG = LoggerFactory.getLogger(Lease.class);

    final LeaseRequest request;
    final List<Hold> holds;
    final Thread acquirer = Thread.currentThread();
    /** Whether {@link LeaseRequest#call} releases it. Only the acquirer uses this field. */
    boolean endsWithWork;
    private final FenceClient client;
    private final long acquiredAt = System.nanoTime();
    private final CompletableFuture<LeaseLostException> loss;
    private final AtomicBoolean released = new AtomicBoolean();

    Lease(FenceClient client, LeaseRequest request, List<Hold> holds, CompletableFuture<LeaseLostException> loss) {
        this.client = client;
        this.request = request;
        this.holds = holds;
        this.loss = loss;
        client.selfWaits.add(this);
        onLost(lost -> {
            client.selfWaits.remove(this);
            // The client's close logs these itself, because the JVM may exit next.
            if (!isAbandoned()) {
                LOG.warn(lost.getMessage());
            }
            client.settings.listeners().lost(this, lost);
        });
    }

    /** Returns the name, or the first of several. */
    public String name() {
        return holds.get(0).name;
    }

    /** Returns the names, in the order of the request. */
    public List<String> names() {
        return holds.stream().map(hold -> hold.name).toList();
    }

    /** Returns the fencing token of {@link #name()}. Renewals do not change it, and co-holders share it. */
    public long token() {
        return holds.get(0).fencingToken;
    }

    /**
     * Returns the fencing token of one of several names.
     *
     * @throws IllegalArgumentException if the lease does not have this name
     */
    public long token(String name) {
        return holds.stream().filter(hold -> hold.name.equals(name)).findFirst()
            .orElseThrow(() -> new IllegalArgumentException(name + " is not among the names of this lease, " + names())).fencingToken;
    }

    /** Returns how long the lease is certain to last without another renewal, or zero if it is lost or released. */
    public Duration remaining() {
        return Duration.ofNanos(holds.stream().mapToLong(Hold::remaining).min().orElseThrow());
    }

    /** Returns whether all names are still held. It reads the local clock and sends nothing. Once false, it stays false. */
    public boolean isValid() {
        return !remaining().isZero();
    }

    /** Returns whether {@link #release()} or {@link #close()} has been called. */
    public boolean isReleased() {
        return released.get();
    }

    /** Returns whether it was acquired no later than a reading of {@link System#nanoTime()}. */
    public boolean wasAcquiredBy(long nanoTime) {
        return acquiredAt - nanoTime <= 0;
    }

    /**
     * Checks {@link #isValid()}. Call it before a step that is expensive or cannot be fenced.
     *
     * @throws LeaseLostException if the lease is lost or released
     */
    public void check() {
        if (!isValid()) {
            throw loss.isDone() ? loss.join() : new LeaseLostException(name(), "its holder released it");
        }
    }

    /**
     * Calls {@code callback} once, on a thread of its own, when the lease is lost, or at once if it already is. The
     * callback may block. A release is not a loss.
     *
     * @return this lease
     */
    public Lease onLost(Consumer<? super LeaseLostException> callback) {
        Objects.requireNonNull(callback, "callback");
        loss.thenAcceptAsync(lost -> {
            try {
                callback.accept(lost);
            } catch (RuntimeException | Error error) {
                LOG.error("the loss callback of lease {} failed", name(), error);
            }
        }, Threads.POOL);
        return this;
    }

    /**
     * Stops the renewals and releases the lease, also in an interrupted thread. It never ends a successor's lease. If
     * the store does not answer, the client keeps trying in the background. Only the first call has an effect.
     * Before the end of a {@linkplain LeaseRequest#minHold minimum hold}, it sets the lease to expire at that time.
     *
     * @throws LeaseLostException if the lease was lost before the release
     * @throws LeaseException if the release was not confirmed
     */
    public void release() {
        if (!beginRelease()) {
            return;
        }
        int done = 0;
        try {
            if (loss.isDone()) {
                throw loss.join();
            }
            var retry = new Retry(client.settings.clock(), "release lease " + name(), client.settings.operationTimeout());
            while (done < holds.size()) {
                Hold hold = holds.get(done);
                boolean isEarly = hold.minHoldLeft() > 0;
                Reply reply = askUninterruptibly(retry, hold::releaseCommand);
                done++;
                checkReleased(hold, reply, isEarly && retry.inDoubt());
            }
        } finally {
            if (!isAbandoned()) {
                holds.subList(done, holds.size()).forEach(hold -> client.cleanup.send(hold.name, hold::releaseCommand));
            }
            endRelease();
        }
    }

    /** Like {@link #close()}, but does not wait for the store's reply. Closing the client does. */
    public void releaseInBackground() {
        if (!beginRelease()) {
            return;
        }
        try {
            if (!isAbandoned()) {
                holds.forEach(hold -> client.cleanup.post(hold.name, hold::releaseCommand));
            }
        } finally {
            endRelease();
        }
    }

    /** Like {@link #release()}, but logs a failure instead of throwing it: by now, the work may have been committed. */
    @Override
    public void close() {
        try {
            release();
        } catch (LeaseException error) {
            if (!loss.isDone()) {
                LOG.warn(error.getMessage());
            }
        }
    }

    @Override
    public String toString() {
        return "lease " + String.join(", ", names()) + " with token " + token();
    }

    /** Releases the lease after its work has returned. It throws only for a loss that may have come before that. */
    void finishWork() {
        Clock clock = client.settings.clock();
        long deadline = clock.now() + remaining().toNanos();
        if (loss.isDone()) {
            throw loss.join();
        }
        try {
            release();
        } catch (LeaseException error) {
            // Past the deadline, the lease may simply have expired while the release was delayed.
            if (error instanceof LeaseLostException && clock.now() < deadline) {
                throw error;
            }
            LOG.warn(error.getMessage());
        }
    }

    /** Releases the lease when the work completes. Returns a copy of the work that completes after the release. */
    CompletableFuture<Object> finishAfter(CompletionStage<?> work) {
        // The thread is free to wait for this name again.
        client.selfWaits.remove(this);
        var copy = new CompletableFuture<Object>();
        work.whenComplete((value, error) -> {
            if (error != null) {
                close();
                copy.completeExceptionally(error);
                return;
            }
            try {
                finishWork();
                copy.complete(value);
            } catch (LeaseLostException lost) {
                close();
                copy.completeExceptionally(lost);
            }
        });
        return copy;
    }

    private boolean isAbandoned() {
        return holds.stream().anyMatch(Hold::isAbandoned);
    }

    /** Returns false if an earlier call began it. */
    private boolean beginRelease() {
        if (released.getAndSet(true)) {
            return false;
        }
        holds.forEach(Hold::stop);
        client.selfWaits.remove(this);
        client.settings.listeners().released(this, client.settings.clock().now() - holds.get(0).grantedAt);
        return true;
    }

    private void endRelease() {
        holds.forEach(client.watchdog::remove);
        if (holds.get(0).policy.scoped()) {
            client.scopedLeases.remove(this);
        }
    }

    /** A retry finds the lease ended if an earlier attempt released it or set it to expire. */
    private void checkReleased(Hold hold, Reply reply, boolean mayHaveSetExpiry) {
        if (reply.text(0).equals("released") || reply.text(0).equals("renewed")) {
            return;
        }
        String reason = reply.text(1);
        if (reason.equals("released") || (mayHaveSetExpiry && reason.equals("expired"))) {
            return;
        }
        var lost = new LeaseLostException(hold.name, "the store ended it (" + reason + ")");
        Threads.POOL.execute(() -> client.settings.listeners().lost(this, lost));
        throw lost;
    }

    private Reply askUninterruptibly(Retry retry, Supplier<List<String>> command) {
        boolean interrupted = Thread.interrupted();
        try {
            while (true) {
                try {
                    return client.cluster.ask(retry, command);
                } catch (InterruptedException error) {
                    interrupted = true;
                    retry.interrupted();
                }
            }
        } finally {
            if (interrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }
}
