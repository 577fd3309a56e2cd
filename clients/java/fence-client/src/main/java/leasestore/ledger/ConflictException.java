package leasestore.ledger;

/**
 * The call contradicts an earlier claim, void or payment attempt, as when it repeats an event id with other items. A retry fails in the same
 * way.
 */
public class ConflictException extends LedgerException {
    private static final long serialVersionUID = 1;

    private final String constraint;

    ConflictException(String message, String constraint, Throwable cause) {
        super(message, cause);
        this.constraint = constraint;
    }

    /** Returns {@code attempt_id}, {@code reward_event_id}, {@code source_key} or {@code void}; null with a driver other than pgJDBC. */
    public String constraint() {
        return constraint;
    }
}
