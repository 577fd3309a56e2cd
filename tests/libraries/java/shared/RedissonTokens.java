import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;
import org.redisson.api.RFencedLock;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import redis.clients.jedis.Jedis;

/** The fencing tokens of Redisson's locks. */
record RedissonTokens(RedissonClient a, RedissonClient b) {
    void start(Checks checks) {
        checks.start("RFencedLock tokens rise under contention", this::rising);
        checks.start("RFencedLock tokens are store-wide", this::storeWide);
        checks.start("LEASE.TOKEN of an RLock", name -> byField(name, RedissonClient::getLock, ""));
        checks.start("LEASE.TOKEN of a fair lock", name -> byField(name, RedissonClient::getFairLock, ""));
        checks.start("LEASE.TOKEN of a spin lock", name -> byField(name, RedissonClient::getSpinLock, ""));
        checks.start("LEASE.TOKEN of a read lock", name ->
            byField(name, (client, key) -> client.getReadWriteLock(key).readLock(), ""));
        checks.start("LEASE.TOKEN of a write lock", name ->
            byField(name, (client, key) -> client.getReadWriteLock(key).writeLock(), ":write"));
        checks.start("LEASE.FORCE with a token spares a later reader", this::forcedReaders);
    }

    private static long take(RFencedLock lock) {
        Long token = lock.tryLockAndGetToken(Checks.WAIT_MS, Checks.LEASE_MS, MILLISECONDS);
        Checks.check(token != null, "the lock is acquired");
        return token;
    }

    private void rising(String name) throws Exception {
        var last = new AtomicLong();
        Checks.Acquire[] contenders = new Checks.Acquire[4];
        for (int i = 0; i < contenders.length; i++) {
            RFencedLock lock = (i % 2 == 0 ? a : b).getFencedLock(name);
            contenders[i] = () -> {
                long token = take(lock);
                Checks.check(last.getAndSet(token) < token, "each holder has a higher token");
                Checks.equal(token, lock.getToken());
                return lock::unlock;
            };
        }
        Checks.contend(1, contenders);
    }

    private void storeWide(String name) throws Exception {
        long last = 0;
        for (String suffix : new String[] {":x", ":y", ":x", ":z"}) {
            RFencedLock lock = a.getFencedLock(name + suffix);
            long token = take(lock);
            lock.unlock();
            Checks.check(token > last, "tokens rise across lock names and deleted counters");
            Checks.equal(1L, a.getKeys().delete("redisson_lock_token:{" + name + suffix + "}"));
            last = token;
        }
        RFencedLock tagged = a.getFencedLock("{tag}" + name);
        long token = take(tagged);
        tagged.unlock();
        Checks.check(token > last, "a name with a hash tag draws from the same sequence");
        RedissonLocks.take(b.getLock(name));
        Checks.check(token(b, name, "") > token, "other locks draw from the same sequence");
        b.getLock(name).unlock();
    }

    private void byField(String name, RedissonLocks.Kind kind, String suffix) throws Exception {
        RLock mine = kind.apply(a, name);
        RedissonLocks.take(mine);
        Long first = token(a, name, suffix);
        Checks.check(first != null, "the holder has a token");
        Checks.equal(null, token(b, name, suffix));
        RedissonLocks.take(mine);
        Checks.equal(first, token(a, name, suffix));
        mine.unlock();
        Checks.equal(first, token(a, name, suffix));
        mine.unlock();
        Checks.equal(null, token(a, name, suffix));

        RLock theirs = kind.apply(b, name);
        RedissonLocks.take(theirs);
        Checks.check(token(b, name, suffix) > first, "the next holder has a higher token");
        theirs.unlock();
    }

    private void forcedReaders(String name) throws Exception {
        RLock first = a.getReadWriteLock(name).readLock();
        RLock later = b.getReadWriteLock(name).readLock();
        RedissonLocks.take(first);
        long[] earlierTokens = {listedToken(name), token(a, name, "")};
        RedissonLocks.take(later);
        first.unlock();
        for (long token : earlierTokens) {
            Checks.equal(null, send("LEASE.FORCE", name, "stuck", "TOKEN", Long.toString(token)));
        }
        Checks.check(later.isHeldByCurrentThread(), "the later reader holds the lock");
        RLock writer = a.getReadWriteLock(name).writeLock();
        Checks.check(!writer.tryLock(), "the later reader excludes a writer");

        send("LEASE.FORCE", name, "stuck", "TOKEN", Long.toString(listedToken(name)));
        Checks.check(writer.tryLock(), "a force with the present token frees the lock");
        writer.unlock();
    }

    private static long listedToken(String name) {
        return (Long) ((List<?>) send("LEASE.GET", name)).get(1);
    }

    private static Long token(RedissonClient client, String name, String suffix) {
        String field = client.getId() + ":" + Thread.currentThread().getId() + suffix;
        return (Long) send("LEASE.TOKEN", name, field);
    }

    private static Object send(String command, String... arguments) {
        try (var jedis = new Jedis(Checks.follower())) {
            return jedis.sendCommand(() -> command.getBytes(StandardCharsets.UTF_8), arguments);
        }
    }
}
