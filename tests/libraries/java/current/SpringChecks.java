import java.time.Duration;
import java.time.Instant;
import java.util.ConcurrentModificationException;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import org.springframework.data.redis.connection.RedisConnectionFactory;
import org.springframework.data.redis.connection.RedisSentinelConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.data.redis.core.script.RedisScript;
import org.springframework.integration.redis.util.RedisLockRegistry;
import org.springframework.integration.redis.util.RedisLockRegistry.RedisLockType;
import redis.clients.jedis.HostAndPort;

/** Spring Integration's lock registry and ShedLock, over Spring Data Redis and Lettuce: through Sentinel and at a follower. */
record SpringChecks(RedisConnectionFactory a, RedisConnectionFactory b) {
    private static final Duration LEASE = Duration.ofMillis(Checks.LEASE_MS);
    private static final RedisScript<Long> TOKEN =
        RedisScript.of("return redis.call('LEASE.TOKEN', KEYS[1], redis.call('GET', KEYS[1]) or '')", Long.class);

    public static void main(String[] arguments) throws InterruptedException {
        var checks = new Checks();
        HostAndPort follower = Checks.follower();
        var a = new LettuceConnectionFactory(new RedisSentinelConfiguration(Checks.SERVICE, Set.copyOf(Checks.nodes())));
        var b = new LettuceConnectionFactory(follower.getHost(), follower.getPort());
        a.start();
        b.start();
        var spring = new SpringChecks(a, b);
        for (RedisLockType type : RedisLockType.values()) {
            checks.start("RedisLockRegistry, " + type, name -> spring.integration(name, type));
        }
        checks.start("ShedLock", name -> spring.shedLock(name, false));
        checks.start("ShedLock, safeUpdate", name -> spring.shedLock(name, true));
        checks.finish("Spring");
    }

    private static RedisLockRegistry registry(RedisConnectionFactory connections, RedisLockType type) {
        var registry = new RedisLockRegistry(connections, "registry", LEASE);
        registry.setRedisLockType(type);
        return registry;
    }

    private void integration(String name, RedisLockType type) throws Exception {
        RedisLockRegistry registry = registry(a, type);
        var mine = registry.obtain(name);
        var theirs = registry(b, type).obtain(name);
        Checks.check(mine.tryLock(), "the lock is acquired");
        long token = token("registry:" + name);
        Checks.check(!theirs.tryLock(), "a held lock is refused");
        Checks.check(mine.tryLock(), "the lock is re-entered");
        registry.renewLock(name, LEASE.multipliedBy(10));
        Checks.check(new StringRedisTemplate(b).getExpire("registry:" + name) > LEASE.toSeconds(), "the lock is renewed");
        Checks.equal(token, token("registry:" + name));
        mine.unlock();
        mine.unlock();

        Checks.contend(1, Checks.waitingFor(mine), Checks.waitingFor(theirs), Checks.waitingFor(registry(b, type).obtain(name)));

        mine.lock(Duration.ofMillis(200));
        Checks.eventually("the lock expires", theirs::tryLock);
        Checks.check(token("registry:" + name) > token, "the next holder has a higher token");
        Checks.fails(ConcurrentModificationException.class, mine::unlock);
        theirs.unlock();
    }

    private void shedLock(String name, boolean safeUpdate) throws Exception {
        LockProvider mine = new RedisLockProvider.Builder(a).safeUpdate(safeUpdate).build();
        LockProvider theirs = new RedisLockProvider.Builder(b).safeUpdate(safeUpdate).build();
        String key = "job-lock:default:" + name;
        SimpleLock lock = schedule(mine, name).orElseThrow();
        long token = token(key);
        Checks.check(schedule(theirs, name).isEmpty(), "a held lock is refused");
        lock = lock.extend(LEASE.multipliedBy(10), Duration.ZERO).orElseThrow();
        Checks.check(new StringRedisTemplate(b).getExpire(key) > LEASE.toSeconds(), "the lock is extended");
        Checks.equal(token, token(key));
        lock.unlock();

        lock = schedule(theirs, name).orElseThrow();
        Checks.check(token(key) > token, "the next holder has a higher token");
        lock.extend(LEASE, Duration.ofSeconds(1)).orElseThrow().unlock();
        Checks.eventually("the lock ends after lockAtLeastFor", () -> schedule(mine, name).isPresent());
    }

    private static Optional<SimpleLock> schedule(LockProvider provider, String name) {
        return provider.lock(new LockConfiguration(Instant.now(), name, LEASE, Duration.ZERO));
    }

    /** These libraries hide the owner value. The token is the caller's own if a renewal succeeds afterwards. */
    private long token(String key) {
        return new StringRedisTemplate(a).execute(TOKEN, List.of(key));
    }
}
