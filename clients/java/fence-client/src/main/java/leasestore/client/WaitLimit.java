package leasestore.client;

import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Bounds the connections that wait at the store, and paces the calls that must poll instead. */
final class WaitLimit {
    private static final Logger LOG = LoggerFactory.getLogger(WaitLimit.class);
    private static final long MIN_POLL_INTERVAL = 250 * Clock.MILLISECOND;
    private static final int POLLS_PER_SECOND = 200;

    final Permits permits;
    private final int limit;
    private final AtomicBoolean warned = new AtomicBoolean();

    WaitLimit(int limit) {
        this.limit = limit;
        permits = new Permits(limit);
    }

    /** Returns true once the caller may use a connection, or false when it is time to poll. */
    boolean await(CountDownLatch permit, long waitLeft) throws InterruptedException {
        if (permit.getCount() > 0 && !warned.getAndSet(true)) {
            LOG.warn("this client waits for more than {} names, so further waits poll and can be overtaken;"
                + " raise maxWaiters (lease-store.max-waiters in Spring Boot)", limit);
        }
        return permit.await(Math.min(waitLeft, pollInterval(permits.waiting())), TimeUnit.NANOSECONDS);
    }

    private static long pollInterval(int pollers) {
        return Math.max(MIN_POLL_INTERVAL, pollers * Clock.SECOND / POLLS_PER_SECOND);
    }
}
