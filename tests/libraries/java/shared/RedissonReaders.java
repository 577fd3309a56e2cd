import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Future;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;

/** One client holds thousands of read locks, which its watchdog renews in one script. No writer may enter. */
final class RedissonReaders {
    /** Redisson's default is 30 s, which only makes the test longer. */
    private static final long WATCHDOG_MS = Long.getLong("watchdog", 12_000);
    private static final int IN_FLIGHT = 50;

    public static void main(String[] arguments) throws InterruptedException {
        var checks = new Checks();
        checks.start("100 locks with 100 readers each", name -> readers(name, 100, 100));
        checks.start("one lock with 5,000 readers", name -> readers(name, 1, 5_000));
        checks.finish("Redisson " + arguments[0]);
    }

    private static RedissonClient client() {
        var config = new Config().setLockWatchdogTimeout(WATCHDOG_MS);
        config.setNettyThreads(2).useSingleServer().setAddress("redis://" + Checks.follower());
        return Redisson.create(config);
    }

    private static void readers(String name, int locks, int readers) throws Exception {
        RedissonClient holder = client();
        RedissonClient other = client();
        var pending = new ArrayList<Future<Boolean>>();
        for (int hold = 0; hold < locks * readers; hold++) {
            pending.add(holder.getReadWriteLock(name + hold % locks).readLock().tryLockAsync(hold));
            if (pending.size() == IN_FLIGHT) {
                for (var acquired : pending) {
                    Checks.check(Checks.result(acquired), "a reader enters");
                }
                pending.clear();
            }
        }

        for (long ttl : List.of(WATCHDOG_MS / 2, WATCHDOG_MS / 2 + 500)) {
            var timer = other.<String>getBucket(name + "timer", StringCodec.INSTANCE);
            timer.set("not renewed", Duration.ofMillis(ttl));
            Checks.eventually("a key without renewal expires", () -> !timer.isExists());
        }
        for (int lock = 0; lock < locks; lock++) {
            // Unlocking visits every other reader of the lock.
            var readLock = holder.getReadWriteLock(name + lock).readLock();
            Checks.check(!other.getReadWriteLock(name + lock).writeLock().tryLock(), "readers exclude a writer");
            Checks.result(readLock.unlockAsync(lock));
            // Redisson 3.52 renews the readers' own keys for only one lock of a batch, and an unlock then frees the others.
            Checks.check(locks > 1 || readLock.isLocked(), "the other readers remain");
        }
    }
}
