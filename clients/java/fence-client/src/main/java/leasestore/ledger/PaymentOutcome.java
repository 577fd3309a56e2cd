package leasestore.ledger;

/** The outcome of a {@link Checkout} call. Those up to {@link #CONTRADICTED} are also the states of an attempt. */
public enum PaymentOutcome {
    /** It may have been charged. The next call continues the same attempt. */
    UNKNOWN,
    /** The gateway has yet to decide. */
    PENDING,
    /** It may have been charged, and is too old to resend. */
    EXPIRED,
    /** The gateway charged another amount. An operator must resolve it. */
    MISMATCHED,
    /** Declined, refused, cancelled or never received. The next payment starts a new attempt. */
    FAILED,
    /** Charged, but the application's write has not committed. */
    UNRECORDED,
    /** Charged and recorded. */
    APPROVED,
    /** Charged, and refunded or given up before it was recorded. */
    CLOSED,
    /** The gateway gave opposite results, or charged twice. An operator must settle it. */
    CONTRADICTED,
    /** The order does not await a payment, or has no attempt to continue. */
    SKIPPED,
    /** A webhook or a reply concerns an attempt that this ledger has lost, or that another ledger started. */
    MISSING,
    /** The attempt belongs to another gateway, kind or lease name, or has paid another order with this id. */
    FOREIGN,
    /** The order has 100 failed attempts. */
    TOO_MANY,
    /** In {@link Checkout#finishAbandoned}, another worker holds the order's lease, or another sweep is still in its gateway call. */
    HELD,
    /** In {@link Checkout#finishAbandoned}, the attempt threw an exception, or its gateway call timed out. */
    ERROR
}
