package leasestore.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class TimeTest {
    private static final long MS = Clock.MILLISECOND;

    @ParameterizedTest
    @CsvSource({"0, 0, 5000, 4895", "1000, 0, 5000, 5895", "0, 2000, 5000, 6893", "9000, 0, 1000, 9899", "0, 0, -1, 4895"})
    void theDeadlineDeductsDriftAndMargin(long sent, long waited, long remaining, long deadline) {
        assertEquals(deadline * MS, Window.of(5_000 * MS, sent * MS, waited, remaining).deadline());
    }

    @Test
    void theClockCountsASuspendButNotAStepOfTheWallClock() {
        var monotonic = new AtomicLong(-5);
        var wall = new AtomicLong(1L << 60);
        var uptime = new AtomicLong(7);
        var clock = new Clock(monotonic::get, wall::get, uptime::get);
        wall.addAndGet(900 * MS);
        assertEquals(0, clock.now());
        List.of(wall, uptime).forEach(time -> time.addAndGet(500 * MS));
        assertEquals(500 * MS, clock.now());
        wall.addAndGet(-900 * MS);
        List.of(monotonic, uptime).forEach(time -> time.addAndGet(MS));
        assertEquals(501 * MS, clock.now());
    }

    @Test
    void aThreadThatStallsInTheClockHoldsUpNoOther() throws Exception {
        var suspended = new AtomicLong();
        var stalled = new CompletableFuture<Void>();
        var resumed = new CompletableFuture<Void>();
        var clock = new Clock(() -> 0, suspended::get, () -> {
            long uptime = suspended.get();
            if (uptime == 500 * MS) {
                stalled.complete(null);
                resumed.join();
            }
            return uptime;
        });
        suspended.set(500 * MS);
        var slow = CompletableFuture.supplyAsync(clock::now, Threads.POOL);
        stalled.join();
        suspended.set(900 * MS);
        try {
            assertEquals(900 * MS, CompletableFuture.supplyAsync(clock::now, Threads.POOL).get(30, TimeUnit.SECONDS));
        } finally {
            resumed.complete(null);
        }
        assertEquals(900 * MS, slow.join());
    }
}
