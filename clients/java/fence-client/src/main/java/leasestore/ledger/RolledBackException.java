package leasestore.ledger;

/** The work returned normally, but its transaction had already failed. Nothing was committed. */
public final class RolledBackException extends LedgerException {
    private static final long serialVersionUID = 1;

    RolledBackException(String message, Throwable cause) {
        super(message, cause);
    }
}
