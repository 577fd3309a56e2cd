package leasestore.ledger;

/**
 * One attempt to charge an order.
 *
 * @param attemptId the gateway's idempotency key
 * @param note the note of the gateway's result in a {@link Payments.Recorder}, of its latest reply in
 *     {@link PaymentGateway#status}, and otherwise empty
 */
public record Payment(String order, String currency, long amount, String attemptId, String note) {
    /** An attempt that has no result yet. */
    public Payment(String order, String currency, long amount, String attemptId) {
        this(order, currency, amount, attemptId, "");
    }

    Payment withNote(String note) {
        return new Payment(order, currency, amount, attemptId, note == null ? "" : note);
    }
}
