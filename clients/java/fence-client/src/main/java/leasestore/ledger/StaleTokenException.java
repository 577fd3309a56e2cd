package leasestore.ledger;

/** The lease has ended, and the database refused its token or ended its transaction. Do not retry under the same lease. */
public final class StaleTokenException extends LedgerException {
    private static final long serialVersionUID = 1;

    StaleTokenException(String message, Throwable cause) {
        super(message, cause);
    }
}
