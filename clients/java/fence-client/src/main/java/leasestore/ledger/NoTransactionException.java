package leasestore.ledger;

/** The call needs an open transaction, and there is none or it has ended. */
public final class NoTransactionException extends LedgerException {
    private static final long serialVersionUID = 1;

    NoTransactionException(String message) {
        super(message, null);
    }
}
