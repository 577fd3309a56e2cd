package leasestore.ledger;

import java.time.Duration;
import java.util.function.Consumer;

/**
 * A new transaction's wait for its fences and its player. Only one transaction of a ledger waits in PostgreSQL. The others try
 * briefly and return their connections between tries, so that blocked players cannot fill the pool.
 */
final class LockWait {
    private static final Duration MAX_WAIT = Duration.ofSeconds(60);
    private static final long MAX_PAUSE_MS = 1_000;

    /** The transaction must be rolled back, and begun again after {@link #pause}. */
    static final class TryAgain extends RuntimeException {
        private static final long serialVersionUID = 1;

        private TryAgain(LedgerException cause) {
            super(cause);
        }
    }

    private final Database database;
    private final Consumer<LedgerTransaction> locks;
    private final long startedAt = System.nanoTime();
    private long pauseMs = Lanes.RETRY_PAUSE_MS;

    LockWait(Database database, Consumer<LedgerTransaction> locks) {
        this.database = database;
        this.locks = locks;
    }

    /** Takes the locks, or throws {@link TryAgain}. */
    void enter(LedgerTransaction tx) {
        if (!database.lockWaiter.tryAcquire()) {
            tryBriefly(tx);
            return;
        }
        try {
            locks.accept(tx);
        } finally {
            database.lockWaiter.release();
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

    private void tryBriefly(LedgerTransaction tx) {
        try {
            tx.withBriefWaits(locks);
        } catch (LedgerException error) {
            throw error instanceof TakeoverFailedException || "55P03".equals(error.sqlState()) ? new TryAgain(error) : error;
        }
    }
}
