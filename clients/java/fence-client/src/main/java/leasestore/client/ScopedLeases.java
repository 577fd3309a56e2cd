package leasestore.client;

import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;

/** The leases whose work the client's close waits for. */
final class ScopedLeases {
    private record Scope(Thread acquirer, CompletableFuture<Void> ended) {}

    private final Map<Lease, Scope> open = new ConcurrentHashMap<>();

    void add(Lease lease) {
        open.put(lease, new Scope(Thread.currentThread(), new CompletableFuture<>()));
    }

    void remove(Lease lease) {
        open.remove(lease).ended().complete(null);
    }

    boolean anyAcquiredBy(Thread thread) {
        return open.values().stream().anyMatch(scope -> scope.acquirer() == thread);
    }

    /** Waits for the work to end, also in an interrupted thread, and returns the leases that are still open. */
    List<Lease> await(long timeout) {
        CompletableFuture<?>[] ends = open.values().stream().map(Scope::ended).toArray(CompletableFuture<?>[]::new);
        CompletableFuture.allOf(ends).completeOnTimeout(null, timeout, TimeUnit.NANOSECONDS).join();
        return List.copyOf(open.keySet());
    }
}
