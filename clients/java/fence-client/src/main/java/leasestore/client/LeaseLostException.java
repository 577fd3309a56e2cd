package leasestore.client;

/** The lease is no longer held, and the work that it protects must stop. */
public final class LeaseLostException extends LeaseException {
    private static final long serialVersionUID = 1;

    LeaseLostException(String name, String reason) {
        super("lease " + name + " is lost: " + reason, null);
    }
}
