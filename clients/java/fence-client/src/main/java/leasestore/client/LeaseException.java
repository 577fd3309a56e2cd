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

    /** Returns whether repeating the operation can succeed without a change to the request or the setup. It is true for every subclass. */
    public boolean isRetryable() {
        return getClass() != LeaseException.class;
    }
}
