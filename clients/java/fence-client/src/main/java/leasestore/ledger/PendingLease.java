package leasestore.ledger;

import java.time.Duration;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import leasestore.client.LeaseHeldException;

/**
 * The lease of a call that needs a database connection before its work can begin. It is for framework integrations;
 * applications use {@link Ledger}. It is not thread-safe.
 *
 * <p>The call takes the lease first, but transactions that wait for leases may hold the whole pool. The lease is then
 * released, and acquired again once the call has a connection. Nothing has run under it, so this equals a later start.
 *
 * @param <L> the lease, or the caller's wrapper of it
 */
public final class PendingLease<L> implements AutoCloseable {
    /** How long a call keeps its connection to acquire the lease again. The new holder may need that connection. */
    private static final Duration MAX_WAIT_WITH_CONNECTION = Duration.ofMillis(500);

    private final Function<Duration, L> acquire;
    private final Consumer<L> release;
    private Duration waitLeft;
    private boolean wasReleased;
    /** Null while the call has no lease. */
    private L lease;
    /** Null unless the call is waiting for a connection. */
    private PoolStalls.Wait connecting;

    /** {@code acquire} is given the time that it may wait. {@code release} can run on another thread. */
    public PendingLease(Duration maxWait, Function<Duration, L> acquire, Consumer<L> release) {
        this.acquire = acquire;
        this.release = release;
        waitLeft = maxWait;
    }

    /** Runs the acquire of a thread that may hold a connection. Pending leases are released if it stalls. */
    public static <T> T acquireWithConnection(Supplier<T> acquire) {
        return PoolStalls.awaitLease(acquire);
    }

    /** Acquires the lease, unless the call has it. The caller must then take a connection, and call {@link #afterConnect}. */
    public void beforeConnect() {
        L unused = hold();
        connecting = PoolStalls.beginConnectionWait(() -> release.accept(unused));
    }

    /**
     * Returns true if the call has its lease. Otherwise the caller must return its connection, and start again with
     * {@link #beforeConnect}. That never happens unless {@code canDisconnect} is true.
     */
    public boolean afterConnect(boolean canDisconnect) {
        endConnecting();
        if (lease != null) {
            return true;
        }
        boolean isLastTry = !canDisconnect || waitLeft.compareTo(MAX_WAIT_WITH_CONNECTION) <= 0;
        try {
            acquireWithConnection(() -> acquire(isLastTry ? waitLeft : MAX_WAIT_WITH_CONNECTION));
            return true;
        } catch (LeaseHeldException held) {
            if (isLastTry) {
                throw held;
            }
            return false;
        }
    }

    /** Returns the lease. It is the call's own once {@link #afterConnect} has returned true. */
    public L get() {
        return lease;
    }

    /** Releases the lease, if the call has it. */
    @Override
    public void close() {
        endConnecting();
        if (lease != null) {
            release.accept(lease);
            lease = null;
        }
    }

    /** Acquires the lease, unless the call has it. */
    L hold() {
        return lease == null ? acquire(waitLeft) : lease;
    }

    /** Returns a connection, with the lease held. */
    <C> C connect(Supplier<C> open, Consumer<C> close) {
        while (true) {
            beforeConnect();
            C connection = open.get();
            boolean hasBoth = false;
            try {
                hasBoth = afterConnect(true);
            } finally {
                if (!hasBoth) {
                    close.accept(connection);
                }
            }
            if (hasBoth) {
                return connection;
            }
        }
    }

    private L acquire(Duration wait) {
        long startedAt = System.nanoTime();
        try {
            lease = acquire.apply(wait.isNegative() ? Duration.ZERO : wait);
            return lease;
        } finally {
            waitLeft = waitLeft.minusNanos(System.nanoTime() - startedAt);
        }
    }

    private void endConnecting() {
        if (connecting != null && !PoolStalls.endConnectionWait(connecting)) {
            lease = null;
            // The call had won its lease, so it must not fail merely because it has let another call go first.
            if (!wasReleased && waitLeft.compareTo(Lanes.MAX_BLOCKED) < 0) {
                waitLeft = Lanes.MAX_BLOCKED;
            }
            wasReleased = true;
        }
        connecting = null;
    }
}
