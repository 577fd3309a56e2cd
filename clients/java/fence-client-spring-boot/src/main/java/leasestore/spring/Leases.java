package leasestore.spring;

import leasestore.client.Lease;

/** Gives a {@link WithLease} method its lease. */
public final class Leases {
    static final ThreadLocal<Lease> CURRENT = new ThreadLocal<>();

    private Leases() {}

    /**
     * Returns the lease of the innermost {@link WithLease} method on this thread.
     *
     * @throws IllegalStateException if there is none
     */
    public static Lease current() {
        Lease lease = CURRENT.get();
        if (lease == null) {
            throw new IllegalStateException(
                "no @WithLease method is running on this thread; the method must be called from another bean, and be neither private nor final");
        }
        return lease;
    }
}
