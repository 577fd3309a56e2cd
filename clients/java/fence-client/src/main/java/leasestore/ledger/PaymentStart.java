package leasestore.ledger;

/**
 * The row of {@code ledger_payment_start}. The attempt's fields are null if the outcome is {@code TOO_MANY}.
 *
 * @param staleApproval the note of a stale worker's approval of this unresolved attempt, or null
 * @deprecated Use {@link CheckoutResult}.
 */
@Deprecated(since = "0.5.0")
public record PaymentStart(Outcome outcome, String attemptId, PaymentStatus status, String note, boolean contradicted, String staleApproval) {
    /** Which attempt the other fields describe. */
    public enum Outcome { STARTED, EXISTING, BLOCKED, CONTRADICTED, TOO_MANY }
}
