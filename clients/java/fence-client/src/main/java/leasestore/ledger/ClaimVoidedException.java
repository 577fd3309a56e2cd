package leasestore.ledger;

/** The event or its source key was voided before the claim, as when a refund overtakes its purchase. Acknowledge the message. */
public final class ClaimVoidedException extends ConflictException {
    private static final long serialVersionUID = 1;

    ClaimVoidedException(String message, Throwable cause) {
        super(message, "void", cause);
    }
}
