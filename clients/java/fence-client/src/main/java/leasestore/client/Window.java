package leasestore.client;

/**
 * What one grant or renewal is good for. The store starts a lease after the request was sent, so a client that counts
 * from the send gives up first.
 *
 * @param joinAt from when the lease is renewed along with others
 * @param renewAt when it is renewed at the latest
 * @param deadline when it is lost
 */
record Window(long joinAt, long renewAt, long deadline) {
    /** Covers rounding, late timers and stopping the work. */
    private static final long MIN_MARGIN = 10 * Clock.MILLISECOND;
    private static final long MAX_MARGIN = 500 * Clock.MILLISECOND;

    /** The last two arguments are the store's milliseconds. A lease without expiry has a negative remaining time. */
    static Window of(long ttl, long sent, long waitedMs, long remainingMs) {
        long remaining = remainingMs < 0 ? ttl : Math.min(remainingMs, ttl / Clock.MILLISECOND) * Clock.MILLISECOND;
        long start = sent + lessDrift(waitedMs * Clock.MILLISECOND);
        return new Window(start + remaining / 6, start + remaining / 3, start + lessDrift(remaining) - margin(ttl));
    }

    static long margin(long ttl) {
        return Math.max(MIN_MARGIN, Math.min(ttl / 50, MAX_MARGIN));
    }

    Window retryAt(long time) {
        return new Window(time, time, deadline);
    }

    /** The store's clock may run 0.1% faster than ours. */
    private static long lessDrift(long time) {
        return time - time / 1_000;
    }
}
