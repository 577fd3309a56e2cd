package leasestore.ledger;

/** The wallet function raised an error or returned null for a grant, a spend or the reversal of a spend. Nothing was stored. */
public final class WalletRejectedException extends LedgerException {
    private static final long serialVersionUID = 1;

    private final String constraint;

    WalletRejectedException(String message, String constraint, Throwable cause) {
        super(message, cause);
        this.constraint = constraint;
    }

    /** Returns the wallet's constraint that was violated, or null. */
    public String constraint() {
        return constraint;
    }
}
