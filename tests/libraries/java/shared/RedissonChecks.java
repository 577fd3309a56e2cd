import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;
import org.redisson.config.ReadMode;

/** The checks that Redisson 3 and 4 share. One client uses Sentinel, the other a follower's address. */
final class RedissonChecks {
    private static final long WATCHDOG_MS = 3_000;

    final RedissonClient a = throughSentinel(new Config());
    final RedissonClient b = atFollower();

    public static void main(String[] arguments) throws InterruptedException {
        var checks = new Checks();
        new RedissonChecks().start(checks);
        checks.finish("Redisson 3");
    }

    void start(Checks checks) {
        new RedissonLocks(a, b).start(checks);
        new RedissonSemaphores(a, b).start(checks);
        new RedissonForces(a, b).start(checks);
        new RedissonTokens(a, b).start(checks);
        checks.start("watchdog", this::watchdog);
        checks.start("cut-over from Redis", name -> RedissonCutOver.check(a, name));
    }

    private static RedissonClient throughSentinel(Config config) {
        var sentinels = config.setNettyThreads(2).useSentinelServers().setMasterName(Checks.SERVICE).setReadMode(ReadMode.MASTER);
        Checks.nodes().forEach(node -> sentinels.addSentinelAddress("redis://" + node));
        return Redisson.create(config);
    }

    private static RedissonClient atFollower() {
        var config = new Config();
        config.setNettyThreads(2).useSingleServer().setAddress("redis://" + Checks.follower());
        return Redisson.create(config);
    }

    /** Locks outlive their TTL while the client runs, and expire when it stops. They fill more than one renewal batch. */
    private void watchdog(String name) throws Exception {
        RedissonClient holder = throughSentinel(new Config().setLockWatchdogTimeout(WATCHDOG_MS));
        var locks = new ArrayList<RLock>(List.of(
            holder.getFencedLock(name + ":fenced"),
            holder.getSpinLock(name + ":spin"),
            holder.getFairLock(name + ":fair"),
            holder.getReadWriteLock(name + ":read").readLock(),
            holder.getReadWriteLock(name + ":write").writeLock(),
            holder.getMultiLock(name + ":multi", List.<Object>of("x", "y"))));
        for (int i = 0; i < 110; i++) {
            locks.add(holder.getLock(name + ":" + i));
        }
        for (var acquired : locks.stream().map(RLock::tryLockAsync).toList()) {
            Checks.check(Checks.result(acquired), "the lock is acquired");
        }

        var timer = b.<String>getBucket(name, StringCodec.INSTANCE);
        timer.set("not renewed", Duration.ofMillis(WATCHDOG_MS + 500));
        Checks.eventually("a key without renewal expires", () -> !timer.isExists());
        for (RLock lock : locks) {
            Checks.check(lock.isHeldByCurrentThread(), "a " + lock.getClass().getSimpleName() + " is renewed");
        }

        holder.shutdown();
        RLock successor = b.getFencedLock(name + ":fenced");
        RedissonLocks.take(successor);
        successor.unlock();
    }
}
