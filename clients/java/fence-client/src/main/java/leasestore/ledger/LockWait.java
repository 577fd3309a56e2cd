package leasestore.ledger;

import java.time.Duration;
import java.util.concurrent.Semaphore;
import java.util.function.Consumer;

/**
 * A new transaction's wait for its fences and its player. Only a few transactions of a ledger wait in PostgreSQL. The others try
 * briefly and return their connections between tries, so that blocked players cannot fill the pool.
 */
final class LockWait {
    /** The default of the SQL functions. */
    private static final Duration MAX_WAIT = Duration.ofSeconds(90);
    private static final long MAX_PAUSE_MS = 1_000;

    /** How long one try waits. */
    enum Limit {
        /** As long as the SQL functions wait by default. */
        FULL,
        /** Long enough to end the transaction of an earlier holder, which is at most a second. */
        TAKEOVER,
        /** A few milliseconds. */
        BRIEF
    }

    /** The permits for a ledger's longer tries. */
    static final class Permits {
        private final Semaphore full = new Semaphore(1);
        private final Semaphore takeovers = new Semaphore(3);
    }

    /** The transaction must be rolled back, and begun again after {@link #pause}. */
    static final class TryAgain extends RuntimeException {
        private static final long serialVersionUID = 1;

        private TryAgain(LedgerException cause) {
            super(cause);
        }
    }

    private final Permits permits;
    private final Consumer<LedgerTransaction> locks;
    private final long startedAt = System.nanoTime();
    private long pauseMs = Lanes.RETRY_PAUSE_MS;
    private boolean triedTakeover;

    LockWait(Database database, Consumer<LedgerTransaction> locks) {
        permits = database.lockWaits;
        this.locks = locks;
    }

    /** Takes the locks, or throws {@link TryAgain}. */
    void enter(LedgerTransaction tx) {
        if (permits.full.tryAcquire()) {
            tryAndRelease(tx, Limit.FULL, permits.full);
        } else if (!triedTakeover && permits.takeovers.tryAcquire()) {
            triedTakeover = true;
            tryAndRelease(tx, Limit.TAKEOVER, permits.takeovers);
        } else {
            tryOnce(tx, Limit.BRIEF);
        }
    }

    void pause(TryAgain blocked) {
        if (System.nanoTime() - startedAt >= MAX_WAIT.toNanos()) {
            throw new BlockedException("the transaction gave up waiting for another transaction's locks", blocked.getCause());
        }
        try {
            Thread.sleep(pauseMs);
        } catch (InterruptedException error) {
            throw Lanes.interrupted("the transaction", error);
        }
        pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS);
    }

    private void tryAndRelease(LedgerTransaction tx, Limit limit, Semaphore permit) {
        try {
            tryOnce(tx, limit);
        } finally {
            permit.release();
        }
    }

    private void tryOnce(LedgerTransaction tx, Limit limit) {
        try {
            tx.lockWithin(limit, locks);
        } catch (LedgerException error) {
            boolean wasBlocked = error instanceof TakeoverFailedException || "55P03".equals(error.sqlState());
            throw wasBlocked && limit != Limit.FULL ? new TryAgain(error) : error;
        }
    }
}
