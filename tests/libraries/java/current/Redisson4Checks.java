import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;

/** The shared checks, and the non-reentrant locks that Redisson 4 adds. */
final class Redisson4Checks {
    public static void main(String[] arguments) throws InterruptedException {
        var checks = new Checks();
        var shared = new RedissonChecks();
        var locks = new RedissonLocks(shared.a, shared.b);
        shared.start(checks);
        checks.start("non-reentrant lock", name -> nonReentrant(locks, name, RedissonClient::getNonReentrantLock));
        checks.start("non-reentrant fair lock", name -> nonReentrant(locks, name, RedissonClient::getNonReentrantFairLock));
        checks.finish("Redisson 4");
    }

    private static void nonReentrant(RedissonLocks locks, String name, RedissonLocks.Kind kind) throws Exception {
        RLock lock = kind.apply(locks.a(), name);
        RedissonLocks.take(lock);
        Checks.fails(IllegalMonitorStateException.class, lock::tryLock);
        lock.unlock();
        locks.exclusive(name, kind);
    }
}
