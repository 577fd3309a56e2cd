package leasestore.ledger;

import java.util.Optional;

/**
 * The application's calls to its gateway. They run outside any transaction, and need a timeout. An exception or null means unknown.
 *
 * @deprecated Use {@link Gateway}.
 */
@Deprecated(since = "0.5.0")
public interface PaymentGateway {
    /** Charges with {@link Payment#attemptId()} as the idempotency key. A worker that was paused can repeat the call much later. */
    GatewayResult charge(Payment payment) throws Exception;

    /** Returns the result of an earlier charge of this attempt, or nothing if the gateway never received one. */
    Optional<GatewayResult> status(Payment payment) throws Exception;
}
