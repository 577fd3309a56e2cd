package leasestore.ledger;

/** A lock, a slow wallet function or a full connection pool kept the call waiting for too long. Nothing was stored, and the call can be repeated. */
public final class BlockedException extends LedgerException {
    private static final long serialVersionUID = 1;

    BlockedException(String problem, Throwable cause) {
        super(problem + "; nothing was stored, and the call can be repeated", cause);
    }
}
