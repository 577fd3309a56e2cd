import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RScript;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;
import org.redisson.config.ConstantDelay;
import org.redisson.config.ReadMode;

/** What the failover probes share; see ../../failover.py. */
class Probe {
    static final String SERVICE = "lease-store";
    static final String PASSWORD = System.getenv("LEASE_PASSWORD");
    static final boolean TLS = System.getenv("LEASE_CA_FILE") != null;
    static final String SCHEME = TLS ? "rediss://" : "redis://";
    static final List<String> SENTINELS =
        List.of(Objects.requireNonNull(System.getenv("LEASE_SENTINELS"), "LEASE_SENTINELS is not set").split(","));
    static final String OWNER = UUID.randomUUID().toString();
    static final String NAME = "lock:probe:" + OWNER;
    static final long TTL_MS = 600_000;
    static final int TIMEOUT_MS = 1_000;

    /** Takes the lock with `acquire`, which returns the renewal. */
    static void run(Supplier<Callable<Object>> acquire) throws InterruptedException {
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        Callable<Object> renew = acquire.get();
        while (!System.out.checkError()) {
            try {
                Object token = renew.call();
                System.out.println(token == null ? "error the lock is lost" : "ok " + token);
            } catch (Exception error) {
                System.out.println("error " + error.toString().replaceAll("\\s+", " "));
            }
            Thread.sleep(100);
        }
        System.exit(0);
    }

    static Callable<Object> redisson(Config config) {
        var sentinels = config.useSentinelServers()
            .setMasterName(SERVICE)
            .setReadMode(ReadMode.MASTER)
            .setScanInterval(250)
            .setConnectTimeout(TIMEOUT_MS)
            .setTimeout(TIMEOUT_MS)
            .setRetryDelay(new ConstantDelay(Duration.ofMillis(250)));
        if (TLS) {
            sentinels.setMasterConnectionMinimumIdleSize(2);
        }
        SENTINELS.forEach(address -> sentinels.addSentinelAddress(SCHEME + address));
        RedissonClient client = Redisson.create(config);
        RLock lock = client.getLock(NAME);
        lock.lock(TTL_MS, TimeUnit.MILLISECONDS);
        String field = client.getId() + ":" + Thread.currentThread().getId();
        return () -> {
            // Re-entry resets the TTL and keeps the token.
            if (!lock.tryLock(0, TTL_MS, TimeUnit.MILLISECONDS)) {
                return null;
            }
            lock.unlock();
            return client.getScript(StringCodec.INSTANCE).eval(RScript.Mode.READ_WRITE,
                "return redis.call('LEASE.TOKEN', KEYS[1], ARGV[1])", RScript.ReturnType.VALUE, List.<Object>of(NAME), field);
        };
    }
}
