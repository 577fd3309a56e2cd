package leasestore.spring;

import leasestore.client.Lease;

/** What the interceptor measures, without a dependency on Micrometer. */
interface LeaseMeters {
    LeaseMeters NONE = new LeaseMeters() {};

    default void acquireEnded(LeaseMethod method, String outcome, long startNanos) {}

    /** Returns the action that ends the measurement. */
    default Runnable holdStarted(LeaseMethod method, Lease lease) {
        return () -> {};
    }
}
