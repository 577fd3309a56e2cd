package leasestore.ledger;

/**
 * The status of a payment attempt.
 *
 * @deprecated Use {@link PaymentOutcome}.
 */
@Deprecated(since = "0.5.0")
public enum PaymentStatus {
    /** Started, with no report yet. It may have been charged. */
    READY,
    /** The gateway gave no definite result. It may have been charged. */
    UNKNOWN,
    /** Charged. */
    APPROVED,
    /** Declined. */
    FAILED
}
