package leasestore.client;

/** The store was unreachable or had no leader. The request was not applied. */
public final class StoreUnavailableException extends LeaseException {
    private static final long serialVersionUID = 1;

    StoreUnavailableException(String message, Throwable cause) {
        super(message, cause);
    }
}
