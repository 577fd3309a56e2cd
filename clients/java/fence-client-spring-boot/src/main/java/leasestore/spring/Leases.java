package leasestore.spring;

import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;
import leasestore.client.Lease;
import leasestore.ledger.HeldLease;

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
            throw new IllegalStateException("no @WithLease method is running on this thread; the method must be called from another bean");
        }
        return lease;
    }

    /** Returns the lease that {@link WithLease} or the ledger holds under this name on this thread. It may have been lost. */
    public static Optional<Lease> held(String name) {
        return HeldLease.ofThread().stream().map(HeldLease::lease).filter(lease -> lease.names().contains(name)).findAny();
    }

    /**
     * Runs {@code work}, whose transactions are not fenced, and commit even if a lease that this thread already has is lost. Use it
     * for a record that must survive the loss, such as a gateway's answer. A transaction that commits later is checked as usual.
     */
    public static <T> T withoutCommitCheck(Supplier<T> work) {
        List<MethodLease> checked = MethodLease.all().filter(held -> held.checksCommits).toList();
        checked.forEach(held -> held.checksCommits = false);
        try {
            return work.get();
        } finally {
            checked.forEach(held -> held.checksCommits = true);
        }
    }
}
