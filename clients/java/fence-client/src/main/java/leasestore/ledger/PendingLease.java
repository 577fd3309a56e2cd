package leasestore.ledger;

import java.time.Duration;
import java.util.concurrent.Semaphore;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import leasestore.client.LeaseHeldException;

/**
 * The lease of a call that needs a database connection before its work can begin. It is for framework integrations;
 * applications use {@link Ledger}. It is not thread-safe.
 *
 * <p>The call takes the lease first, but transactions that wait for leases may hold the whole pool. The lease is then
 * released. When its turn in the pool comes, the call returns the connection and starts again. Nothing has run under the
 * lease, so this equals a later start.
 *
 * <p>Transactions that keep arriving would restart it forever. After {@code MAX_RESTARTS}, it therefore takes the lease while
 * it has the connection, provided that nothing has been read that could be stale. Otherwise it stops giving up its lease.
 *
 * @param <L> the lease, or the caller's wrapper of it
 */
public final class PendingLease<L> implements AutoCloseable {
    private static final int MAX_RESTARTS = 2;
    /** One call at a time waits with its connection, so that a lease's queue cannot move into the pool. */
    private static final Semaphore WAIT_WITH_CONNECTION = new Semaphore(1);

    private final Function<Duration, L> acquire;
    private final Consumer<L> release;
    private Duration waitLeft;
    private int releases;
    private boolean keepsLease;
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

    /** Acquires the lease, unless the call has it. The caller must then take a connection, and call {@link #tryToBegin}. */
    public void beforeConnect() {
        L unused = hold();
        if (!keepsLease) {
            connecting = PoolStalls.beginConnectionWait(() -> release.accept(unused));
        }
    }

    /**
     * Returns true if the call has its lease. Otherwise the caller must return its connection, and start again with
     * {@link #beforeConnect}. {@code readsLatest} tells whether the work would see all that is committed from now on.
     */
    public boolean tryToBegin(BooleanSupplier readsLatest) {
        endConnecting();
        if (lease == null && releases > MAX_RESTARTS) {
            keepsLease = !readsLatest.getAsBoolean();
            if (!keepsLease) {
                tryWithConnection();
            }
        }
        return lease != null;
    }

    /**
     * Like {@link #tryToBegin}, for work that sees the latest commits. Unless {@code canDisconnect} is true, it waits for the lease
     * with the connection, and returns true.
     */
    public boolean afterConnect(boolean canDisconnect) {
        if (!tryToBegin(() -> true) && !canDisconnect) {
            acquireWithConnection(this::hold);
        }
        return lease != null;
    }

    /** Returns the lease. It is the call's own once {@link #tryToBegin} has returned true. */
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

    /** Returns a connection, with the lease held. Its statements must run at READ COMMITTED. */
    <C> C connect(Supplier<C> open, Consumer<C> close) {
        while (true) {
            beforeConnect();
            C connection = open.get();
            boolean hasBoth = false;
            try {
                hasBoth = tryToBegin(() -> true);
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

    private void tryWithConnection() {
        boolean mayWait = WAIT_WITH_CONNECTION.tryAcquire();
        Duration limit = mayWait ? Lanes.MAX_BLOCKED : Duration.ZERO;
        try {
            acquireWithConnection(() -> acquire(waitLeft.compareTo(limit) < 0 ? waitLeft : limit));
        } catch (LeaseHeldException held) {
            if (waitLeft.isNegative()) {
                throw held;
            }
        } finally {
            if (mayWait) {
                WAIT_WITH_CONNECTION.release();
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
            if (++releases == 1 && waitLeft.compareTo(Lanes.MAX_BLOCKED) < 0) {
                waitLeft = Lanes.MAX_BLOCKED;
            }
        }
        connecting = null;
    }
}
