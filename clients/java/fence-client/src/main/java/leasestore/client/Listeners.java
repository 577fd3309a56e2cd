package leasestore.client;

import java.time.Duration;
import java.util.List;
import java.util.function.Consumer;
import leasestore.client.LeaseListener.Outcome;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Calls a client's listeners, and keeps their failures from affecting a lease. Times are in nanoseconds. */
record Listeners(List<LeaseListener> all) {
    private static final Logger LOG = LoggerFactory.getLogger(Listeners.class);

    void granted(List<String> names, long waited) {
        callEach(listener -> listener.onAcquire(names, Outcome.GRANTED, Duration.ofNanos(waited)));
    }

    void failed(List<String> names, LeaseException error, long waited) {
        callEach(listener -> listener.onAcquire(names, outcomeOf(error), Duration.ofNanos(waited)));
    }

    void released(Lease lease, long held) {
        callEach(listener -> listener.onRelease(lease.names(), Duration.ofNanos(held)));
    }

    void lost(Lease lease, LeaseLostException loss) {
        callEach(listener -> listener.onLoss(lease.names(), loss));
    }

    private void callEach(Consumer<LeaseListener> call) {
        for (LeaseListener listener : all) {
            try {
                call.accept(listener);
            } catch (Throwable error) {
                LOG.error("a lease listener failed", error);
            }
        }
    }

    private static Outcome outcomeOf(LeaseException error) {
        if (error instanceof LeaseHeldException) {
            return Outcome.HELD;
        }
        if (error instanceof StoreUnavailableException) {
            return Outcome.UNAVAILABLE;
        }
        return error instanceof UnknownOutcomeException ? Outcome.UNKNOWN : Outcome.FAILED;
    }
}
