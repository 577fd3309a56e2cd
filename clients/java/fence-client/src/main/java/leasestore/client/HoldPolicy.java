package leasestore.client;

/**
 * The options that decide when a lease ends. Times are in nanoseconds from the grant.
 *
 * @param scoped whether the client's close waits for the lease instead of releasing it
 */
record HoldPolicy(long min, long max, boolean scoped) {
    static final HoldPolicy DEFAULT = new HoldPolicy(0, Clock.nanos(Clock.LONGEST), false);

    /** Shortens a TTL that would let a dead holder keep the name long after the maximum hold. */
    long limitTtl(long ttl) {
        // The addition covers the safety margin and the reply's delay, so that such a lease needs no renewal.
        long sufficient = max + max / 20 + 100 * Clock.MILLISECOND;
        return Math.min(ttl, Math.max(sufficient, Clock.SECOND));
    }
}
