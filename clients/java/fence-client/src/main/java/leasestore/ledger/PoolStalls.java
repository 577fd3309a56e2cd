package leasestore.ledger;

import java.util.LinkedHashSet;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Supplier;

/**
 * Breaks deadlocks between leases and connection pools. While a call that has a connection is waiting for a lease, and a call
 * that has a lease is waiting for a connection, all calls of the second kind release their leases.
 *
 * <p>Names are not compared, because the cycle can pass through other processes. The state is global, because several ledgers
 * and clients can share a pool. A needless release only delays its call.
 */
final class PoolStalls {
    /** Shorter waits are normal. */
    private static final long MIN_WAIT = TimeUnit.MILLISECONDS.toNanos(50);
    private static final long CHECK_INTERVAL = TimeUnit.MILLISECONDS.toNanos(2);

    /** One call's wait. */
    static final class Wait {
        private final long startedAt = System.nanoTime();
        /** Null until the call's lease is being released. */
        private CompletableFuture<Void> released;
        private final Runnable release;

        private Wait(Runnable release) {
            this.release = release;
        }
    }

    /** Both are in order of arrival. */
    private static final Set<Wait> FOR_LEASES = new LinkedHashSet<>();
    private static final Set<Wait> FOR_CONNECTIONS = new LinkedHashSet<>();
    private static boolean watching;

    private PoolStalls() {}

    /** Runs the acquire of a thread that has a connection. */
    static <T> T awaitLease(Supplier<T> acquire) {
        Wait wait = beginLeaseWait();
        try {
            return acquire.get();
        } finally {
            endLeaseWait(wait);
        }
    }

    /** Returns whether a call that has a connection is waiting unusually long for a lease. */
    static synchronized boolean hasLeaseWaiter() {
        return longest(FOR_LEASES) >= MIN_WAIT;
    }

    /** Until the wait ends, another thread may run {@code release}, once. */
    static synchronized Wait beginConnectionWait(Runnable release) {
        var wait = new Wait(release);
        FOR_CONNECTIONS.add(wait);
        return wait;
    }

    /** Returns whether the call still has its lease. If not, the release has completed. */
    static boolean endConnectionWait(Wait wait) {
        synchronized (PoolStalls.class) {
            FOR_CONNECTIONS.remove(wait);
        }
        if (wait.released != null) {
            wait.released.join();
        }
        return wait.released == null;
    }

    private static synchronized Wait beginLeaseWait() {
        if (!watching) {
            LedgerThreads.POOL.execute(PoolStalls::watch);
            watching = true;
        }
        var wait = new Wait(null);
        FOR_LEASES.add(wait);
        return wait;
    }

    private static synchronized void endLeaseWait(Wait wait) {
        FOR_LEASES.remove(wait);
    }

    private static void watch() {
        for (long pause = MIN_WAIT; pause > 0; pause = check()) {
            LockSupport.parkNanos(pause);
        }
    }

    /** Returns the time until the next check, or zero if none is needed. */
    private static synchronized long check() {
        watching = !FOR_LEASES.isEmpty();
        if (!watching) {
            return 0;
        }
        long untilStall = MIN_WAIT - Math.min(longest(FOR_LEASES), longest(FOR_CONNECTIONS));
        if (untilStall <= 0) {
            for (Wait wait : FOR_CONNECTIONS) {
                if (wait.released == null) {
                    wait.released = CompletableFuture.runAsync(wait.release, LedgerThreads.POOL);
                }
            }
        }
        return Math.max(untilStall, CHECK_INTERVAL);
    }

    private static long longest(Set<Wait> waits) {
        return waits.isEmpty() ? 0 : System.nanoTime() - waits.iterator().next().startedAt;
    }
}
