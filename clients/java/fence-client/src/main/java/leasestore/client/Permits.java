package leasestore.client;

import java.util.LinkedHashSet;
import java.util.Set;
import java.util.concurrent.CountDownLatch;

/** A fair semaphore. Unlike with the JDK's, a caller keeps its position from one timed wait to the next. */
final class Permits {
    private static final CountDownLatch GRANTED = new CountDownLatch(0);

    private final Set<CountDownLatch> waiting = new LinkedHashSet<>();
    private int free;
    private boolean closed;

    Permits(int count) {
        free = count;
    }

    /** Returns a latch that opens when the caller has a permit. Pass it to {@link #release}, whether or not it has opened. */
    synchronized CountDownLatch request() {
        if (free > 0 || closed) {
            free--;
            return GRANTED;
        }
        var permit = new CountDownLatch(1);
        waiting.add(permit);
        return permit;
    }

    synchronized void release(CountDownLatch permit) {
        if (permit.getCount() > 0) {
            waiting.remove(permit);
        } else if (waiting.isEmpty()) {
            free++;
        } else {
            CountDownLatch next = waiting.iterator().next();
            waiting.remove(next);
            next.countDown();
        }
    }

    synchronized int waiting() {
        return waiting.size();
    }

    /** Lets all callers through, so that they notice that the client is closed. */
    synchronized void close() {
        closed = true;
        waiting.forEach(CountDownLatch::countDown);
        waiting.clear();
    }
}
