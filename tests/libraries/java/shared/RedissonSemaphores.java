import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.time.Duration;
import java.util.List;
import org.redisson.api.RPermitExpirableSemaphore;
import org.redisson.api.RSemaphore;
import org.redisson.api.RedissonClient;

/** Redisson's semaphores and latch, contended by two clients. */
record RedissonSemaphores(RedissonClient a, RedissonClient b) {
    void start(Checks checks) {
        checks.start("RSemaphore", this::semaphore);
        checks.start("RPermitExpirableSemaphore", this::expirable);
        checks.start("RCountDownLatch", this::latch);
    }

    private static Checks.Acquire taking(RSemaphore semaphore) {
        return () -> {
            Checks.check(semaphore.tryAcquire(Duration.ofMillis(Checks.WAIT_MS)), "a waiter gets a permit");
            return semaphore::release;
        };
    }

    private static Checks.Acquire taking(RPermitExpirableSemaphore semaphore) {
        return () -> {
            String permit = semaphore.tryAcquire(Checks.WAIT_MS, Checks.LEASE_MS, MILLISECONDS);
            Checks.check(permit != null, "a waiter gets a permit");
            return () -> semaphore.release(permit);
        };
    }

    private void semaphore(String name) throws Exception {
        var mine = a.getSemaphore(name);
        var theirs = b.getSemaphore(name);
        Checks.check(mine.trySetPermits(2, Duration.ofMillis(Checks.LEASE_MS)), "the permits are set");
        Checks.check(!theirs.trySetPermits(5), "the permits are set only once");
        Checks.check(mine.tryAcquire(2), "both permits are acquired");
        Checks.check(!theirs.tryAcquire(), "no permit is left");
        mine.release(2);
        Checks.contend(2, taking(mine), taking(mine), taking(theirs), taking(theirs));
        mine.addPermits(3);
        Checks.equal(5, theirs.drainPermits());
        Checks.equal(0, mine.availablePermits());
        Checks.check(mine.delete(), "the semaphore is deleted");
    }

    private void expirable(String name) throws Exception {
        var mine = a.getPermitExpirableSemaphore(name);
        var theirs = b.getPermitExpirableSemaphore(name);
        Checks.check(mine.trySetPermits(2), "the permits are set");
        List<String> permits = mine.tryAcquire(2);
        Checks.equal(2, permits.size());
        Checks.equal(null, theirs.tryAcquire());
        Checks.equal(2, theirs.acquiredPermits());

        Checks.check(mine.updateLeaseTime(permits.get(0), 200, MILLISECONDS), "the lease is shortened");
        taking(theirs).acquire().run();
        Checks.check(!mine.tryRelease(permits.get(0)), "an expired permit cannot be released");
        mine.release(permits.get(1));

        Checks.contend(2, taking(mine), taking(mine), taking(theirs), taking(theirs));
        mine.addPermits(1);
        Checks.equal(3, theirs.availablePermits());
        mine.setPermits(4);
        Checks.equal(4, theirs.getPermits());
        Checks.check(mine.delete(), "the semaphore is deleted");
    }

    private void latch(String name) throws Exception {
        var mine = a.getCountDownLatch(name);
        var theirs = b.getCountDownLatch(name);
        Checks.check(mine.trySetCount(2), "the count is set");
        var waiter = Checks.spawn(() -> theirs.await(Checks.WAIT_MS, MILLISECONDS));
        mine.countDown();
        Checks.equal(1L, theirs.getCount());
        Checks.check(!theirs.await(100, MILLISECONDS) && !waiter.isDone(), "the latch is closed");
        mine.countDown();
        Checks.check(Checks.result(waiter), "the waiter is woken");
        Checks.check(mine.trySetCount(1) && mine.delete(), "the latch is reused and deleted");
    }
}
