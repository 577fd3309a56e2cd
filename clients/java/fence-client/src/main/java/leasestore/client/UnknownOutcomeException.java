package leasestore.client;

/**
 * No reply arrived, so the request may have been applied. The client withdraws it, or finishes a release, in the background.
 *
 * <p>The ledger throws it if the database's reply was lost, or if no synchronous standby has confirmed the commit. The ledger's calls are safe
 * to repeat, but your own writes may not be.
 */
public final class UnknownOutcomeException extends LeaseException {
    private static final long serialVersionUID = 1;

    /** The ledger also throws this exception, when the reply to a commit is lost or no synchronous standby has confirmed it. */
    public UnknownOutcomeException(String message, Throwable cause) {
        super(message, cause);
    }
}
