package leasestore.ledger;

/**
 * The result of paying an order.
 *
 * @param attemptId null if no attempt is concerned
 * @param recorded whether this call ran and committed the application's write
 * @param cause the exception behind {@code UNKNOWN} or {@code ERROR}, or null
 * @deprecated Use {@link CheckoutResult}.
 */
@Deprecated(since = "0.5.0")
public record PaymentResult(String order, Outcome outcome, String attemptId, boolean recorded, Exception cause) {
    /** Only {@link Payments#finishAbandoned} returns the last three. */
    public enum Outcome {
        /** The order is paid, by this call or an earlier one. */
        APPROVED,
        /** The gateway declined. The next call starts a new attempt. */
        FAILED,
        /** The order may have been charged. The next call continues the same attempt. */
        UNKNOWN,
        /** The order does not await a payment, and was not charged. */
        SKIPPED,
        /** The gateway gave opposite results. An operator must settle them. */
        CONTRADICTED,
        /** The order has 100 failed attempts. */
        TOO_MANY,
        /** Another worker holds the order's lease. */
        HELD,
        /** The attempt has another lease name, and may belong to another gateway. */
        FOREIGN,
        /** Finishing the attempt threw an exception. */
        ERROR
    }
}
