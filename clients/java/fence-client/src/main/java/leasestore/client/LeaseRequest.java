package leasestore.client;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;

/**
 * The options of an acquire. It is immutable: each option returns a new request, and each {@link #acquire()} is a new
 * attempt. Invalid options throw {@link IllegalArgumentException}.
 */
public final class LeaseRequest {
    private static final int MAX_NAMES = 64;
    private static final int MAX_NAME_BYTES = 1_024;
    private static final int MAX_LIMIT = 1_000_000_000;
    /** Half of this is left after the safety margin, which is enough for a renewal. */
    private static final Duration MIN_TTL = Duration.ofMillis(21);

    private final FenceClient client;
    final List<String> names;
    final long ttl;
    final long wait;
    final Mode mode;
    final HoldPolicy policy;
    final boolean failFast;

    private LeaseRequest(FenceClient client, List<String> names, long ttl, long wait, Mode mode, HoldPolicy policy, boolean failFast) {
        this.client = client;
        this.names = names;
        this.ttl = ttl;
        this.wait = wait;
        this.mode = mode;
        this.policy = policy;
        this.failFast = failFast;
    }

    static LeaseRequest of(FenceClient client, List<String> names) {
        names.forEach(name -> checkName("lease name", name));
        if (names.isEmpty() || names.size() > MAX_NAMES) {
            throw new IllegalArgumentException("a request needs 1 to " + MAX_NAMES + " lease names, not " + names.size());
        }
        if (Set.copyOf(names).size() < names.size()) {
            throw new IllegalArgumentException("a lease name is repeated in " + names);
        }
        return new LeaseRequest(client, List.copyOf(names), client.settings.defaultTtl(), 0, Mode.EXCLUSIVE, HoldPolicy.DEFAULT, false);
    }

    /** Sets how long the lease outlives a dead holder: at least 21 ms, and 10 s by default. The work may take longer. */
    public LeaseRequest ttl(Duration ttl) {
        return new LeaseRequest(client, names, checkTtl("the TTL of " + this, ttl), wait, mode, policy, failFast);
    }

    /**
     * Waits up to this long for the lease, also through outages of the store. The default is not to wait. The calls of
     * one client are granted in order of arrival, and clients take turns.
     */
    public LeaseRequest waitUpTo(Duration wait) {
        if (wait == null || wait.isNegative()) {
            throw new IllegalArgumentException("the wait for " + this + " must be zero or more, not " + wait);
        }
        return new LeaseRequest(client, names, ttl, Clock.nanos(wait), mode, policy, failFast);
    }

    /**
     * Waits through a failover, but not through an outage. Once the store has been unavailable for the operation timeout,
     * such requests throw {@link StoreUnavailableException} at once, until a background probe reaches it again.
     */
    public LeaseRequest failFast() {
        return new LeaseRequest(client, names, ttl, wait, mode, policy, true);
    }

    /** Asks for a shared lease, which excludes only exclusive ones. */
    public LeaseRequest shared() {
        return new LeaseRequest(client, names, ttl, wait, Mode.SHARED, policy, failFast);
    }

    /** Asks for {@code permits} of a semaphore that has {@code limit}. All holders must give the same limit. */
    public LeaseRequest semaphore(int limit, int permits) {
        if (permits < 1 || permits > limit || limit > MAX_LIMIT) {
            throw new IllegalArgumentException(this + " needs 1 <= permits <= limit <= " + MAX_LIMIT + ", not " + permits + " of " + limit);
        }
        return new LeaseRequest(client, names, ttl, wait, Mode.semaphore(limit, permits), policy, failFast);
    }

    /**
     * Keeps the name for at least this long after the grant. An earlier release does not wait: it sets the lease to
     * expire at that time, even if that exceeds the TTL. The default is zero.
     */
    public LeaseRequest minHold(Duration time) {
        if (time == null || time.isNegative()) {
            throw new IllegalArgumentException("the minimum hold of " + this + " must be zero or more, not " + time);
        }
        return with(new HoldPolicy(Clock.nanos(time), policy.max(), policy.scoped()));
    }

    /**
     * Loses the lease this long after the grant, and frees the name even if the work goes on. It is at least 21 ms, and unlimited by default.
     *
     * <p>It must not be below the {@linkplain #minHold minimum hold}. If the TTL is longer than this time, the client shortens the TTL to
     * slightly more than this time, but not below 1 s.
     *
     * <p>The client stops renewing once the lease is certain to last until the maximum hold. With a TTL of 10 s and a maximum hold of 60 s, for
     * example, it sends the last renewal after a little more than 50 s. If an operator revokes the lease after that, the client learns of it
     * only at the release. If the process dies after that, the name can stay held for about a third of the TTL beyond the maximum.
     */
    public LeaseRequest maxHold(Duration time) {
        return with(new HoldPolicy(policy.min(), checkTtl("the maximum hold of " + this, time), policy.scoped()));
    }

    /** Makes {@link FenceClient#close()} wait until the lease is closed, instead of marking it as lost. {@link #call} implies this. */
    public LeaseRequest scoped() {
        return with(new HoldPolicy(policy.min(), policy.max(), true));
    }

    /**
     * Acquires the lease as {@link #acquire()} does, runs the work on this thread, and releases the lease. Closing the
     * client waits for the work. A release that is not confirmed is only logged.
     *
     * <p>If the work returns a {@link CompletionStage}, the lease is kept until that completes. For a {@link CompletableFuture}, the
     * caller gets a copy, which completes after the release, or fails with {@link LeaseLostException}. Canceling it has no effect on the lease.
     *
     * <p>The client cannot learn when any other {@link Future} completes. For such work, acquire a {@linkplain #scoped scoped} lease, and close
     * it when the work completes.
     *
     * <p>Losing the lease does not interrupt the thread, so the work may have taken effect although the call throws.
     *
     * @return the work's result
     * @throws E if the work throws it, whether or not the lease was lost
     * @throws LeaseLostException if the lease was lost before the work returned
     * @throws IllegalStateException if the work returns an unfinished {@link Future} that is not a {@code CompletionStage}
     */
    public <T, E extends Throwable> T call(LeaseWork<T, E> work) throws E {
        Objects.requireNonNull(work, "the work is null");
        Lease lease = scoped().acquire();
        try {
            lease.endsWithWork = true;
            T result = work.run(lease);
            if (result instanceof CompletionStage<?> running) {
                return sameType(result, lease.finishAfter(running));
            }
            if (result instanceof Future<?> future && !future.isDone()) {
                throw new IllegalStateException("the work returned an unfinished Future, whose task runs on without the lease;"
                    + " return a CompletableFuture, or use run if the task needs no lease");
            }
            lease.finishWork();
            return result;
        } catch (Throwable error) {
            lease.close();
            throw error;
        }
    }

    /** The caller may expect a subclass of the future, which a copy would not be. */
    @SuppressWarnings("unchecked")
    private static <T> T sameType(T result, CompletableFuture<?> copy) {
        return result.getClass() == CompletableFuture.class ? (T) copy : result;
    }

    /** Like {@link #call}, for work without a result. */
    public <E extends Throwable> void run(LeaseAction<E> work) throws E {
        Objects.requireNonNull(work, "the work is null");
        call(lease -> {
            work.run(lease);
            return null;
        });
    }

    /**
     * Acquires the lease. Leases are not reentrant. If this method throws, the client withdraws the request in the
     * background, so that no lease is left behind.
     *
     * @throws LeaseHeldException if another holder kept the lease for the whole wait
     * @throws IllegalStateException if it would wait without limit for the lease of an enclosing {@link #call}
     * @throws StoreUnavailableException if the store could not be reached
     * @throws UnknownOutcomeException if the request was sent but never answered
     * @throws LeaseLostException if the lease was granted but had ended when the reply arrived
     * @throws LeaseException if the store refused the request or the client is closed. Also if the thread was
     *     interrupted: the cause is then an {@link InterruptedException}, and the interrupt status stays set
     */
    public Lease acquire() {
        return client.selfWaits.watch(this, new Acquisition(client, this)::run);
    }

    /** Like {@link #acquire()}, but returns nothing if another holder has the lease. */
    public Optional<Lease> tryAcquire() {
        try {
            return Optional.of(acquire());
        } catch (LeaseHeldException held) {
            return Optional.empty();
        }
    }

    @Override
    public String toString() {
        return "lease " + String.join(", ", names);
    }

    private LeaseRequest with(HoldPolicy changed) {
        if (changed.min() > changed.max()) {
            throw new IllegalArgumentException("the minimum hold of %s (%s) exceeds its maximum hold (%s)"
                .formatted(this, Duration.ofNanos(changed.min()), Duration.ofNanos(changed.max())));
        }
        return new LeaseRequest(client, names, ttl, wait, mode, changed, failFast);
    }

    static long checkTtl(String what, Duration ttl) {
        if (ttl == null || ttl.compareTo(MIN_TTL) < 0) {
            throw new IllegalArgumentException(what + " must be at least " + MIN_TTL.toMillis() + " ms, not " + ttl);
        }
        return Clock.nanos(ttl);
    }

    static String checkName(String what, String name) {
        if (name == null || name.isEmpty()) {
            throw new IllegalArgumentException("the " + what + " is null or empty");
        }
        byte[] bytes = name.getBytes(StandardCharsets.UTF_8);
        if (bytes.length > MAX_NAME_BYTES) {
            throw new IllegalArgumentException("the " + what + " " + name.substring(0, 40) + "... is longer than " + MAX_NAME_BYTES + " bytes");
        }
        // Encoding turns half a surrogate pair into '?', which would make two names the same.
        if (!new String(bytes, StandardCharsets.UTF_8).equals(name)) {
            throw new IllegalArgumentException("the " + what + " " + name + " is not valid Unicode");
        }
        return name;
    }
}
