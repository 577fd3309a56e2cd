package leasestore.ledger;

/**
 * One attempt to charge an order.
 *
 * @param attemptId the gateway's idempotency key
 * @param note the note of the gateway's result in a {@link Payments.Recorder}, of its latest reply in
 *     {@link PaymentGateway#status}, and otherwise empty
 * @deprecated Use {@link PaymentAttempt}.
 */
@Deprecated(since = "0.5.0")
public record Payment(String order, String currency, long amount, String attemptId, String note) {
    /** An attempt that has no result yet. */
    public Payment(String order, String currency, long amount, String attemptId) {
        this(order, currency, amount, attemptId, "");
    }

    static Payment of(PaymentAttempt attempt) {
        return new Payment(attempt.order(), attempt.currency(), attempt.amount(), attempt.attemptId(), attempt.note());
    }

    Payment withNote(String note) {
        return new Payment(order, currency, amount, attemptId, note == null ? "" : note);
    }
}
