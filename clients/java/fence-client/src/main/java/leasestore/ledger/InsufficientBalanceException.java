package leasestore.ledger;

/** The player cannot pay the cost of a spend. Nothing was stored, so a later call with the same event is decided again. */
public final class InsufficientBalanceException extends LedgerException {
    private static final long serialVersionUID = 1;

    private final String item;

    /** Creates the exception for a mock of the ledger to throw. */
    public InsufficientBalanceException(String item) {
        this("insufficient balance of " + item, item, null);
    }

    InsufficientBalanceException(String message, String item, Throwable cause) {
        super(message, cause);
        this.item = item;
    }

    /** Returns the item of which the player has too little. It can be null with a driver other than pgJDBC. */
    public String item() {
        return item;
    }
}
