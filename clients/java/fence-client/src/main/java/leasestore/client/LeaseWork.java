package leasestore.client;

/**
 * Work that runs under a lease and returns a result. See {@link LeaseRequest#call}.
 *
 * @param <T> the result
 * @param <E> the checked exception that the work may throw
 */
@FunctionalInterface
public interface LeaseWork<T, E extends Throwable> {
    /** Does the work. The lease is released afterwards. */
    T run(Lease lease) throws E;
}
