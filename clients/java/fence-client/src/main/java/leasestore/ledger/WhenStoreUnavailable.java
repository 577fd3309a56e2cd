package leasestore.ledger;

/** What {@link Ledger#grant} and {@link Ledger#spend} do in an outage of lease-store. */
public enum WhenStoreUnavailable {
    /** Throws the client's {@code StoreUnavailableException}. */
    FAIL,
    /** Grants without a lease. The event is still paid once, and the audit counts the grant as unfenced. */
    GRANT_UNFENCED
}
