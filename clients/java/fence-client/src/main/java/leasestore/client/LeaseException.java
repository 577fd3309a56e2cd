package leasestore.client;

/**
 * An operation failed. The subclasses cover the outcomes that callers handle. This class itself means that the store
 * refused the request, for example because of a wrong password or a quota, that the thread was interrupted, or that the
 * client is closed.
 */
public class LeaseException extends RuntimeException {
    private static final long serialVersionUID = 1;

    LeaseException(String message, Throwable cause) {
        super(message, cause);
    }

    /**
     * Returns whether repeating the operation can succeed without a change to the request or the setup. It is false only if the store has
     * refused the request itself or its credentials, or the password needs TLS.
     *
     * <p>It is true if the request exceeded a quota, or if the store is in its hold-off after a restore. It is also true after an interrupt or a
     * close, because another thread or client can repeat the operation.
     */
    public boolean isRetryable() {
        boolean isRefused = getCause() instanceof CallFailure failure && failure.kind == CallFailure.Kind.REFUSED;
        return !isRefused || this instanceof UnknownOutcomeException;
    }
}
