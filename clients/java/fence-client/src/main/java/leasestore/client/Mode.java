package leasestore.client;

import java.util.List;

/**
 * How a request shares its names.
 *
 * @param options the sharing options of LEASE.LOCK
 * @param maxHolders how many such requests can hold a name at once
 */
record Mode(List<String> options, int maxHolders) {
    static final Mode EXCLUSIVE = new Mode(List.of(), 1);
    static final Mode SHARED = new Mode(List.of("SHARED"), Integer.MAX_VALUE);

    static Mode semaphore(int limit, int permits) {
        return new Mode(List.of("LIMIT", Integer.toString(limit), "PERMITS", Integer.toString(permits)), limit / permits);
    }

    boolean isExclusive() {
        return options.isEmpty();
    }
}
