package leasestore.ledger;

/** The ledger's schema is missing or too old, the role may not use it, or the wallet is not set up for the call. The message names the remedy. */
public final class SchemaException extends LedgerException {
    private static final long serialVersionUID = 1;

    SchemaException(String message, Throwable cause) {
        super(message, cause);
    }
}
