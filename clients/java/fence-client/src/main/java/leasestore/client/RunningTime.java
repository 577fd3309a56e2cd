package leasestore.client;

import java.util.concurrent.locks.LockSupport;

/** Nanoseconds in which this process was able to run. A background thread reads the clock often, so a long gap is a pause. */
final class RunningTime implements AutoCloseable {
    private static final long TICK = 20 * Clock.MILLISECOND;
    private static final long LONGEST_STEP = 5 * TICK;

    private final Clock clock;
    private long lastReading;
    private long total;
    private volatile boolean closed;

    RunningTime(Clock clock) {
        this.clock = clock;
        lastReading = clock.now();
        Threads.POOL.execute(() -> {
            while (!closed) {
                now();
                LockSupport.parkNanos(TICK);
            }
        });
    }

    synchronized long now() {
        long reading = clock.now();
        total += Math.min(reading - lastReading, LONGEST_STEP);
        lastReading = reading;
        return total;
    }

    @Override
    public void close() {
        closed = true;
    }
}
