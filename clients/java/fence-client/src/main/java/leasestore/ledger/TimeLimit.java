package leasestore.ledger;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The time limit of a player's transaction, whose work runs in the caller's thread. If the work is still running at the limit,
 * another thread closes the connection, interrupts the caller and releases the lease.
 */
final class TimeLimit implements AutoCloseable {
    static final Duration DEFAULT = Duration.ofSeconds(25);
    /** The idle limit exceeds the transaction's by this much, so that a running worker reports the timeout itself. */
    private static final Duration IDLE_MARGIN = Duration.ofSeconds(5);
    private static final Logger LOG = LoggerFactory.getLogger(TimeLimit.class);

    private final Duration limit;
    private final Thread caller = Thread.currentThread();
    private final CompletableFuture<Void> ended = new CompletableFuture<>();
    private CompletableFuture<Void> released = CompletableFuture.completedFuture(null);
    private long startedAt;
    /** Null before the work, and after {@link #stopWork}. The pool may then lend the connection to another thread. */
    private Connection connection;
    private boolean hasInterrupted;
    private boolean isLate;

    TimeLimit(Duration limit) {
        this.limit = limit;
    }

    /** Returns a column that limits pauses, so that the server ends the transaction of a paused worker. */
    static String limitPauses(Duration limit) {
        return lowerTo("idle_in_transaction_session_timeout", (limit.compareTo(DEFAULT) > 0 ? limit : DEFAULT).plus(IDLE_MARGIN));
    }

    /** The server would otherwise finish a statement whose connection is closed, and keep the player locked until then. */
    String limitStatements() {
        return lowerTo("statement_timeout", limit);
    }

    /** The setting is local, because the pool is the application's. The session's own timeout wins if it is shorter. */
    private static String lowerTo(String setting, Duration time) {
        return "CASE WHEN current_setting('%1$s')::interval NOT BETWEEN '1 ms' AND '%2$s ms' THEN set_config('%1$s', '%2$s', true) END"
            .formatted(setting, time.toMillis());
    }

    synchronized void start(Connection ofWork, Runnable release) {
        connection = ofWork;
        startedAt = System.nanoTime();
        released = ended.orTimeout(limit.toNanos(), TimeUnit.NANOSECONDS).exceptionallyAsync(timeout -> {
            if (abort()) {
                release.run();
            }
            return null;
        }, LedgerThreads.POOL);
    }

    /** Runs in the caller's thread, before a commit or rollback. Returns whether the work was in time, by the clock: the timer can be late. */
    synchronized boolean stopWork() {
        if (connection != null) {
            connection = null;
            ended.complete(null);
            isLate = System.nanoTime() - startedAt >= limit.toNanos();
            if (hasInterrupted) {
                Thread.interrupted();
            }
        }
        return !isLate;
    }

    void throwIfLate(Exception ofWork) {
        if (isLate) {
            var error = new LedgerException(problem(), null);
            error.addSuppressed(ofWork);
            throw error;
        }
    }

    @Override
    public void close() {
        released.join();
    }

    private synchronized boolean abort() {
        if (connection == null) {
            return false;
        }
        LOG.warn("{}; interrupting the thread {}", problem(), caller.getName());
        try {
            connection.abort(Runnable::run);
        } catch (SQLException | RuntimeException error) {
            LOG.debug("cannot close the connection", error);
        }
        hasInterrupted = !caller.isInterrupted();
        caller.interrupt();
        return true;
    }

    private String problem() {
        return "the transaction was rolled back, because its work took longer than " + limit.toMillis() + " ms; "
            + "Ledger.transactionTimeout, or lease-store.ledger.transaction-timeout, sets this limit";
    }
}
