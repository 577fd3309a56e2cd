package leasestore.ledger;

import java.time.Duration;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/** Bounds the leases and connections of a ledger's autocommit calls. Blocked calls retry apart, so that new ones never share their waits. */
final class Lanes {
    /** How long a call waits for another transaction's locks. */
    static final Duration MAX_BLOCKED = Duration.ofSeconds(5);
    /** Keeps a statement that fails without waiting from being repeated in a tight loop. */
    static final long RETRY_PAUSE_MS = 10;

    /** For grants, from before their acquire to their first reply. It keeps the queue short in which leases are held. */
    final Semaphore admission = new Semaphore(256, true);
    final GrantQueue newGrants;
    /** For the first lone try of a request that a shared statement did not settle. */
    final GrantQueue loneGrants;
    /** For a request that was blocked even alone. */
    final GrantQueue blockedGrants;
    /** When any grant last got a reply from the database. */
    volatile long repliedAt = System.nanoTime();
    private final Semaphore blockedCalls = new Semaphore(1, true);

    Lanes(Database database) {
        newGrants = new GrantQueue(database, 2, 64);
        loneGrants = new GrantQueue(database, 2, 1);
        blockedGrants = new GrantQueue(database, 1, 1);
    }

    /** Repeats a blocked call that has a statement of its own. The deadline is a value of {@link System#nanoTime}. */
    <T> T retryAlone(Object call, long deadline, Supplier<T> statement) throws InterruptedException {
        long timeLeft = deadline - System.nanoTime();
        if (timeLeft <= 0 || !blockedCalls.tryAcquire(timeLeft, TimeUnit.NANOSECONDS)) {
            throw blocked(call, null);
        }
        try {
            return statement.get();
        } finally {
            blockedCalls.release();
        }
    }

    static BlockedException blocked(Object call, Throwable cause) {
        return new BlockedException(call + " gave up waiting for another transaction's locks, or for a slow wallet function", cause);
    }

    static LedgerException interrupted(Object call, InterruptedException error) {
        Thread.currentThread().interrupt();
        return new LedgerException(call + " was interrupted; nothing was stored", error);
    }
}
