import java.time.Duration;
import java.util.concurrent.TimeUnit;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.client.RedisException;
import org.redisson.config.Config;
import org.redisson.config.ConstantDelay;
import org.redisson.config.ReadMode;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.exceptions.JedisException;

/** An unlock that waits in a paused leader must not end the thread's next hold. It pauses one of the LEASE_NODES. */
final class LateUnlockCheck {
    private static final long PAUSE_MS = 6_000;

    public static void main(String[] arguments) throws InterruptedException {
        var checks = new Checks();
        checks.start("an unlock that waited in a paused leader", LateUnlockCheck::run);
        checks.finish("Redisson 4");
    }

    private static void run(String name) throws Exception {
        RLock lock = connect().getLock(name);
        lock.lock(Checks.LEASE_MS, TimeUnit.MILLISECONDS);
        // The first unlock loads the script.
        lock.unlock();
        lock.lock(Checks.LEASE_MS, TimeUnit.MILLISECONDS);
        String leader = leader();
        signal("STOP", leader);
        long paused = System.nanoTime();
        Checks.eventually("the lock is released", () -> isReleased(lock));
        Checks.eventually("the pause lasts", () -> System.nanoTime() - paused > TimeUnit.MILLISECONDS.toNanos(PAUSE_MS));
        lock.lock(Checks.LEASE_MS, TimeUnit.MILLISECONDS);
        signal("CONT", leader);
        Checks.eventually("the old leader forwards a write", () -> acceptsWrite(leader));
        Checks.check(!connect().getLock(name).tryLock(), "another client does not enter beside the holder");
        Checks.equal(1, lock.getHoldCount());
    }

    /** The settings of docs/leases/from-redis.md. */
    private static RedissonClient connect() {
        var config = new Config();
        var sentinels = config.useSentinelServers()
            .setMasterName(Checks.SERVICE)
            .setReadMode(ReadMode.MASTER)
            .setScanInterval(250)
            .setConnectTimeout(1_000)
            .setTimeout(1_000)
            .setRetryDelay(new ConstantDelay(Duration.ofMillis(250)));
        Checks.nodes().forEach(address -> sentinels.addSentinelAddress("redis://" + address));
        return Redisson.create(config);
    }

    private static boolean isReleased(RLock lock) {
        try {
            lock.unlock();
            return true;
        } catch (IllegalMonitorStateException releasedByAnEarlierAttempt) {
            return true;
        } catch (RedisException timeout) {
            return false;
        }
    }

    private static boolean acceptsWrite(String node) {
        try (var jedis = new Jedis(HostAndPort.from(node))) {
            return "OK".equals(jedis.set("probe", "1"));
        } catch (JedisException notYet) {
            return false;
        }
    }

    private static String leader() {
        try (var jedis = new Jedis(HostAndPort.from(Checks.nodes().get(0)))) {
            return String.join(":", jedis.sentinelGetMasterAddrByName(Checks.SERVICE));
        }
    }

    private static void signal(String signal, String node) throws Exception {
        String line = System.getenv("LEASE_NODES").lines().filter(each -> each.startsWith(node + " ")).findFirst().orElseThrow();
        Checks.equal(0, new ProcessBuilder("sh", "-c", "kill -" + signal + " " + line.split(" ")[2]).start().waitFor());
    }
}
