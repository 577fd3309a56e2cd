package leasestore.ledger;

import java.util.Collection;
import java.util.Collections;
import java.util.Map;
import java.util.Optional;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import leasestore.client.FenceClient;
import leasestore.client.Lease;

/**
 * A lease that a ledger or a framework holds for a thread. Leases are not reentrant, so a nested call must find it and reuse it.
 * It is for framework integrations; applications use {@link Ledger}.
 */
public class HeldLease {
    private record Key(FenceClient client, String name) {}

    /** Another thread can close a lease. */
    private static final ThreadLocal<Map<Key, HeldLease>> BY_THREAD = ThreadLocal.withInitial(ConcurrentHashMap::new);

    final FenceClient client;
    private final Lease lease;
    private final Runnable release;
    private final Map<Key, HeldLease> table = BY_THREAD.get();
    private final long since = System.nanoTime();
    private final AtomicBoolean isClosed = new AtomicBoolean();
    /** The acquirer, and the calls and unfinished results that need the lease. */
    private final AtomicInteger users = new AtomicInteger(1);
    private final Queue<CompletionStage<?>> results = new ConcurrentLinkedQueue<>();

    /** {@code release} runs when the last user leaves, on that user's thread. */
    public HeldLease(FenceClient client, Lease lease, Runnable release) {
        this.client = client;
        this.lease = lease;
        this.release = release;
    }

    /** Returns this thread's lease of a name. */
    public static Optional<HeldLease> find(FenceClient client, String name) {
        return Optional.ofNullable(BY_THREAD.get().get(new Key(client, name)));
    }

    /** Returns this thread's leases, each once for each of its names. */
    public static Collection<HeldLease> ofThread() {
        return Collections.unmodifiableCollection(BY_THREAD.get().values());
    }

    /** Returns the lease. It may have been lost. */
    public Lease lease() {
        return lease;
    }

    /** Returns the {@link System#nanoTime()} at which this thread got the lease. One that it has borrowed from another thread is older. */
    public long since() {
        return since;
    }

    /** Lets the thread's later calls find the lease, until {@link #close}. */
    public void open() {
        lease.names().forEach(name -> table.put(new Key(client, name), this));
    }

    /** Ends the acquirer's use. Any thread may call it, and only the first call has an effect. */
    public void close() {
        if (!isClosed.getAndSet(true)) {
            lease.names().forEach(name -> table.remove(new Key(client, name), this));
            leave();
        }
    }

    /** Keeps the lease until {@link #leave}. It throws if the last user has left, as when a call has moved to another thread and its caller has given up. */
    public void join() {
        if (users.getAndUpdate(count -> count == 0 ? 0 : count + 1) == 0) {
            lease.close();
            lease.check();
        }
    }

    /** Ends a use that began with {@link #join}. */
    public void leave() {
        if (users.decrementAndGet() == 0) {
            release.run();
        }
    }

    /** Keeps the lease until the work completes. Returns a copy that completes after that use has ended. */
    public CompletableFuture<Object> holdUntil(CompletionStage<?> work) {
        var copy = new CompletableFuture<Object>();
        join();
        results.add(work);
        work.whenComplete((value, error) -> {
            results.remove(work);
            leave();
            if (error == null) {
                copy.complete(value);
            } else {
                copy.completeExceptionally(error);
            }
        });
        return copy;
    }

    /** Throws the refusal if an earlier call's work is still running. */
    public void checkReuse(Function<String, IllegalStateException> refusal) {
        // A caller that has waited for a future can be ahead of its callbacks. Only a plain future is certain to support isDone.
        if (results.stream().anyMatch(work -> work.getClass() != CompletableFuture.class || !work.toCompletableFuture().isDone())) {
            throw refusal.apply("this thread holds " + lease.name() + " for an earlier call whose future has not completed, so both would run"
                + " under one lease. Wait for that future, or make the calls outside the enclosing transaction or leased method");
        }
    }
}
