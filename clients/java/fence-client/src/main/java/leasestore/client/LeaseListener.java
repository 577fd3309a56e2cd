package leasestore.client;

import java.time.Duration;
import java.util.List;

/** Observes a client's leases, for example to record metrics. Its methods must be thread-safe and must not block. Their exceptions are logged. */
public interface LeaseListener {
    /** How an acquire ended. */
    enum Outcome {
        /** It returned a lease. */
        GRANTED,
        /** See {@link LeaseHeldException}. */
        HELD,
        /** See {@link StoreUnavailableException}. */
        UNAVAILABLE,
        /** See {@link UnknownOutcomeException}. */
        UNKNOWN,
        /** Any other failure, such as a refusal or an interrupt. */
        FAILED
    }

    /** Called once for each acquire, on the caller's thread, with the time that the call took. */
    default void onAcquire(List<String> names, Outcome outcome, Duration waited) {}

    /** Called when the holder first releases or closes a lease, even a lost one, with the time since its grant. */
    default void onRelease(List<String> names, Duration held) {}

    /** Called at most once for each lease, on a background thread. */
    default void onLoss(List<String> names, LeaseLostException loss) {}
}
