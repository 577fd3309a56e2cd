package leasestore.ledger;

/**
 * The row of {@code ledger_payment_report}.
 *
 * @param changed whether this call changed the status
 * @deprecated Use {@link CheckoutResult}.
 */
@Deprecated(since = "0.5.0")
public record PaymentReport(Outcome outcome, PaymentStatus status, boolean changed, boolean contradicted) {
    /** Whether the attempt has the reported status, the token is stale, or the attempt has another final status. */
    public enum Outcome { RECORDED, STALE, FINAL }
}
