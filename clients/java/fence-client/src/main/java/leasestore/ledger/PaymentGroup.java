package leasestore.ledger;

/** What a {@link PaymentOutcome} means for the caller. */
public enum PaymentGroup {
    /** The order is charged and fulfilled. */
    PAID,
    /** The call has not paid the order, and will not. */
    NOT_PAID,
    /** The result is not known yet. A webhook, {@link Checkout#finishAbandoned} or a repeated call finds it. */
    WAIT,
    /** Money may have moved, and an operator may have to decide. */
    NEEDS_OPERATOR
}
