package leasestore.client;

/**
 * Work that runs under a lease and returns nothing. See {@link LeaseRequest#run}.
 *
 * @param <E> the checked exception that the work may throw
 */
@FunctionalInterface
public interface LeaseAction<E extends Throwable> {
    /** Does the work. The lease is released afterwards. */
    void run(Lease lease) throws E;
}
