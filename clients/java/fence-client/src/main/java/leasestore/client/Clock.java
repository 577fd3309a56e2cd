package leasestore.client;

import java.io.FileInputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.LongSupplier;

/**
 * Nanoseconds since the clock was made, including system suspend.
 *
 * <p>{@link System#nanoTime} runs through a pause of the process, but stops while the host is suspended. The
 * wall clock does not, so whenever the two drift apart, this clock asks the system how long it has really been up.
 */
final class Clock {
    static final long MILLISECOND = 1_000_000;
    static final long SECOND = 1_000 * MILLISECOND;
    /** Longer durations are cut to this, so that sums cannot overflow. */
    static final Duration LONGEST = Duration.ofDays(50 * 365);
    private static final long DRIFT_TOLERANCE = 10 * MILLISECOND;

    private final LongSupplier monotonic;
    private final LongSupplier wall;
    private final LongSupplier uptime;
    private final long monotonicStart;
    private final long uptimeStart;
    private final AtomicLong suspended = new AtomicLong();
    private volatile long wallOffset;

    Clock(LongSupplier monotonic, LongSupplier wall, LongSupplier uptime) {
        this.monotonic = monotonic;
        this.wall = wall;
        this.uptime = uptime;
        // Here and in now(), the order of the readings keeps a pause between them from counting as a suspend.
        monotonicStart = monotonic.getAsLong();
        uptimeStart = uptime.getAsLong();
    }

    /** Without Linux's uptime, every step forward of the wall clock counts as a suspend, which is the safe side. */
    static Clock system() {
        LongSupplier wall = () -> System.currentTimeMillis() * MILLISECOND;
        return new Clock(System::nanoTime, wall, linuxUptime() > 0 ? Clock::linuxUptime : wall);
    }

    static long nanos(Duration duration) {
        return (duration.compareTo(LONGEST) < 0 ? duration : LONGEST).toNanos();
    }

    /** Rounds a positive time up to whole milliseconds, as an argument of a command. */
    static String millisArgument(long time) {
        return Long.toString((time - 1) / MILLISECOND + 1);
    }

    /** Takes no lock, because the watchdog would queue for it behind every caller. */
    long now() {
        long offset = wall.getAsLong() - monotonic.getAsLong();
        if (Math.abs(offset - wallOffset) > DRIFT_TOLERANCE) {
            long up = uptime.getAsLong() - uptimeStart;
            suspended.accumulateAndGet(up - (monotonic.getAsLong() - monotonicStart), Math::max);
            wallOffset = offset;
        }
        return monotonic.getAsLong() - monotonicStart + suspended.get();
    }

    /** Returns 0 if the uptime cannot be read. */
    private static long linuxUptime() {
        try (var file = new FileInputStream("/proc/uptime")) {
            return (long) (Double.parseDouble(new String(file.readNBytes(64), StandardCharsets.US_ASCII).split(" ")[0]) * SECOND);
        } catch (IOException | NumberFormatException error) {
            return 0;
        }
    }
}
