import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** The two deploys of docs/leases/from-redis.md, with a real Redis. The way back runs the same pairs of versions. */
final class RedissonCutOver {
    static void check(RedissonClient store, String name) throws Exception {
        var config = new Config();
        config.setNettyThreads(2).useSingleServer().setAddress("redis://127.0.0.1:" + System.getenv("LEASE_TEST_REDIS_PORT"));
        RedissonClient redis = Redisson.create(config);
        deploys(redis.getLock(name), store.getLock(name));
        redis.shutdown();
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
