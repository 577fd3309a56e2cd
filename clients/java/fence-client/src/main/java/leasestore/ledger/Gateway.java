package leasestore.ledger;

import java.time.Duration;
import java.util.Optional;

/** The application's calls to a gateway. They run outside any transaction. An exception, such as a timeout, is logged, and means unknown. */
public interface Gateway {
    /** Returns a short lower-case name. It is stored with each attempt, so it must not change. */
    String name();

    /** Returns how long the gateway remembers an idempotency key. With zero, a charge is never resent. */
    Duration keyLifetime();

    /** Returns the age from which {@link Checkout#finishAbandoned} no longer resends a charge. By default, that is 15 minutes. */
    default Optional<Duration> resendWindow() {
        return Optional.empty();
    }

    /**
     * Returns the longest time from the end of a {@link #charge} call, even one that timed out, until {@link #status} finds
     * its effect. An attempt that is not found after that can fail. By default, it needs an operator instead.
     */
    default Optional<Duration> lookupLag() {
        return Optional.empty();
    }

    /** Returns the age from which {@link Checkout#finishAbandoned} cancels a pending attempt. By default, it never does. */
    default Optional<Duration> pendingLifetime() {
        return Optional.empty();
    }

    /**
     * Returns how long a call can keep the order's lease, 90 s by default. The lease is then released, so that another thread can finish the
     * payment. Only {@link #status} is interrupted. A late reply is stored.
     */
    default Duration replyTimeout() {
        return Duration.ofSeconds(90);
    }

    /** Charges with {@link PaymentAttempt#attemptId()} as the idempotency key. It can be called more than once for an attempt. */
    GatewayReply charge(PaymentAttempt attempt) throws Exception;

    /** Looks an attempt up. Returns nothing if it cannot be found. */
    Optional<GatewayReply> status(PaymentAttempt attempt) throws Exception;

    /** Cancels a pending attempt, and returns a failure once it can no longer succeed. By default, it stays pending. */
    default GatewayReply cancel(PaymentAttempt attempt) throws Exception {
        return GatewayReply.pending(attempt.reference());
    }
}
