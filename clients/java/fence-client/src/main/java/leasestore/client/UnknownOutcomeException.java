package leasestore.client;

/** No reply arrived, so the request may have been applied. The client withdraws it, or finishes a release, in the background. */
public final class UnknownOutcomeException extends LeaseException {
    private static final long serialVersionUID = 1;

    /** The ledger also throws this exception, when the reply to a commit is lost or no synchronous standby has confirmed it. */
    public UnknownOutcomeException(String message, Throwable cause) {
        super(message, cause);
    }
}
