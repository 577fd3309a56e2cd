package leasestore.ledger;

/**
 * The result of a {@link Checkout} call.
 *
 * @param attempt null if no attempt is concerned
 * @param recorded whether this call ran and committed the application's write
 * @param cause the exception behind the outcome, or null
 */
public record CheckoutResult(PaymentOutcome outcome, PaymentAttempt attempt, boolean recorded, Exception cause) {}
