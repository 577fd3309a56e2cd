package leasestore.ledger;

/**
 * The result of a {@link Checkout} call.
 *
 * @param attempt null if no attempt is concerned
 * @param recorded whether this call ran and committed the application's write
 * @param cause the exception behind the outcome, or null. A result that is blocked or has an action has one that says so
 */
public record CheckoutResult(PaymentOutcome outcome, PaymentAttempt attempt, boolean recorded, Exception cause) {
    /** Returns what the outcome means for the caller. */
    public PaymentGroup group() {
        return switch (outcome) {
            case APPROVED -> PaymentGroup.PAID;
            case FAILED, CLOSED, SKIPPED, TOO_MANY -> PaymentGroup.NOT_PAID;
            case PENDING, UNKNOWN, HELD, ERROR -> PaymentGroup.WAIT;
            case EXPIRED, MISMATCHED, UNRECORDED, CONTRADICTED, MISSING, FOREIGN -> PaymentGroup.NEEDS_OPERATOR;
        };
    }

    /** Returns the note of a failed attempt, such as a decline code, or null. */
    public String reason() {
        return outcome == PaymentOutcome.FAILED && attempt != null && !"".equals(attempt.note()) ? attempt.note() : null;
    }

    /** Returns what the buyer needs to complete a pending attempt, from {@link GatewayReply#action}, or null. */
    public String action() {
        return cause instanceof ActionRequired required ? required.action : null;
    }

    /** Returns whether this call's card or price was not used, because an earlier attempt may still be charged. */
    public boolean blocked() {
        return cause instanceof Blocked;
    }

    // These are causes because a released record cannot gain components: a record pattern lists them all.

    static final class ActionRequired extends Exception {
        private static final long serialVersionUID = 1;
        private final String action;

        ActionRequired(String action) {
            super("the gateway is waiting for the buyer", null, false, false);
            this.action = action;
        }
    }

    static final class Blocked extends Exception {
        private static final long serialVersionUID = 1;

        Blocked(PaymentAttempt earlier, Exception gatewayError) {
            super("this card or price was not used, because payment attempt " + earlier.attemptId() + " may still be charged", gatewayError);
        }
    }
}
