import java.net.InetAddress;
import java.net.ServerSocket;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.exceptions.JedisConnectionException;

/** The two deploys of docs/start/from-redis.md, with a real Redis. The way back runs the same pairs of versions. */
final class RedissonCutOver {
    private static final String LOOPBACK = "127.0.0.1";

    static void check(RedissonClient store, String name) throws Exception {
        int port;
        try (var free = new ServerSocket(0, 1, InetAddress.getByName(LOOPBACK))) {
            port = free.getLocalPort();
        }
        Process server = new ProcessBuilder("redis-server", "--bind", LOOPBACK, "--port", "" + port, "--save", "")
            .redirectOutput(ProcessBuilder.Redirect.DISCARD).start();
        try {
            Checks.eventually("Redis serves", () -> serves(port));
            var config = new Config();
            config.setNettyThreads(2).useSingleServer().setAddress("redis://" + LOOPBACK + ":" + port);
            RedissonClient redis = Redisson.create(config);
            deploys(redis.getLock(name), store.getLock(name));
            redis.shutdown();
        } finally {
            server.destroy();
        }
    }

    private static boolean serves(int port) {
        try (var jedis = new Jedis(LOOPBACK, port)) {
            return jedis.ping().equals("PONG");
        } catch (JedisConnectionException error) {
            return false;
        }
    }

    private static void deploys(RLock onRedis, RLock onStore) throws Exception {
        Checks.Acquire before = Checks.waitingFor(onRedis);
        Checks.Acquire after = Checks.waitingFor(onStore);
        Checks.Acquire both = () -> {
            Runnable first = before.acquire();
            Runnable second = after.acquire();
            return () -> {
                second.run();
                first.run();
            };
        };
        Checks.contend(1, before, before, both, both);
        Checks.contend(1, both, both, after, after);

        Runnable release = before.acquire();
        Checks.check(Checks.result(Checks.spawn(onStore::tryLock)), "a single deploy admits a second holder");
        release.run();
    }
}
