package leasestore.ledger;

/** The fence stayed locked, or the role may not end the transaction that holds it. The message names the remedy. */
public final class TakeoverFailedException extends LedgerException {
    private static final long serialVersionUID = 1;

    TakeoverFailedException(String message, Throwable cause) {
        super(message, cause);
    }
}
