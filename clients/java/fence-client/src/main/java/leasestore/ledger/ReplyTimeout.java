package leasestore.ledger;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import leasestore.client.UnknownOutcomeException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The limit of one gateway call, which runs in the caller's thread because it may need that thread's tenant. At the limit, the caller
 * becomes a paused worker: it gives up the order's lease, and reports nothing.
 *
 * <p>Only a look-up is interrupted. The exception of a charge would be reported as unknown, which skips the grace period in which the
 * call may still charge.
 */
final class ReplyTimeout {
    private static final Logger LOG = LoggerFactory.getLogger(ReplyTimeout.class);

    private final Thread caller = Thread.currentThread();
    private final CompletableFuture<Void> replied = new CompletableFuture<>();
    private final CompletableFuture<Void> released;
    private final String problem;
    private volatile boolean hasInterrupted;

    ReplyTimeout(Duration limit, String method, String order, Runnable release, Consumer<Exception> onTimeout) {
        long millis = TimeUnit.MILLISECONDS.convert(limit);
        problem = "the gateway did not reply for order " + order + " within " + millis + " ms, and the buyer may have been charged; "
            + "Gateway.replyTimeout sets this limit";
        released = replied.orTimeout(millis, TimeUnit.MILLISECONDS).exceptionallyAsync(timeout -> {
            LOG.warn(problem);
            release.run();
            if (method.equals("status") && !caller.isInterrupted()) {
                hasInterrupted = true;
                caller.interrupt();
            }
            onTimeout.accept(error(null));
            return null;
        }, LedgerThreads.POOL);
    }

    /** Runs in the caller's thread when the gateway's call has ended. */
    void stop() {
        if (!replied.complete(null)) {
            released.join();
        }
        if (hasInterrupted) {
            Thread.interrupted();
        }
    }

    boolean hasPassed() {
        return replied.isCompletedExceptionally();
    }

    boolean hasInterrupted() {
        return hasInterrupted;
    }

    /** The cause may be null. */
    UnknownOutcomeException error(Exception cause) {
        return new UnknownOutcomeException(problem, cause);
    }
}
