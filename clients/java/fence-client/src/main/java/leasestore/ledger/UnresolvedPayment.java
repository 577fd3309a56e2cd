package leasestore.ledger;

import java.time.Instant;

/**
 * An attempt that has no final result.
 *
 * @param resource the name of its lease, or null if that is not valid text
 * @deprecated Use {@link PaymentAttempt}.
 */
@Deprecated(since = "0.5.0")
public record UnresolvedPayment(Payment payment, String resource, PaymentStatus status, Instant startedAt) {}
