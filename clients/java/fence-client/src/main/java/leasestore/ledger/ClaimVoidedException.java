package leasestore.ledger;

/** The event of a spend is void, or a claim came after the void of its event or source key. A retry fails in the same way. */
public final class ClaimVoidedException extends ConflictException {
    private static final long serialVersionUID = 1;

    ClaimVoidedException(String message, Throwable cause) {
        super(message, "void", cause);
    }
}
