import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.function.BiFunction;
import org.redisson.RedissonReadLock;
import org.redisson.RedissonWriteLock;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.StringCodec;

/** Redisson's mutual-exclusion locks, contended by two clients. */
record RedissonLocks(RedissonClient a, RedissonClient b) {
    interface Kind extends BiFunction<RedissonClient, String, RLock> {}

    void start(Checks checks) {
        checks.start("RLock", name -> reentrant(name, RedissonClient::getLock));
        checks.start("RFencedLock", name -> reentrant(name, RedissonClient::getFencedLock));
        checks.start("spin lock", name -> reentrant(name, RedissonClient::getSpinLock));
        checks.start("fair lock", name -> reentrant(name, RedissonClient::getFairLock));
        checks.start("fair lock order", this::fairOrder);
        checks.start("write lock", name -> reentrant(name, (client, key) -> client.getReadWriteLock(key).writeLock()));
        checks.start("read lock", this::readers);
        checks.start("MultiLock", name -> multi((client, parts) ->
            client.getMultiLock(parts.stream().map(part -> client.getLock(name + part)).toArray(RLock[]::new))));
        checks.start("MultiLock in one hash", name -> multi((client, parts) ->
            client.getMultiLock(name, new ArrayList<Object>(parts))));
    }

    static void take(RLock lock) throws InterruptedException {
        Checks.check(lock.tryLock(Checks.WAIT_MS, Checks.LEASE_MS, MILLISECONDS), "the lock is acquired");
    }

    /**
     * On a write unlock, Redisson's LockPubSub wakes only the threads that are already parked. A thread between its
     * refused attempt and parking misses the message, so contenders for a read-write lock retry.
     */
    private static Checks.Acquire taking(RLock lock) {
        return () -> {
            if (lock instanceof RedissonReadLock || lock instanceof RedissonWriteLock) {
                Checks.eventually("the lock is acquired", () -> lock.tryLock(1000, Checks.LEASE_MS, MILLISECONDS));
            } else {
                take(lock);
            }
            return lock::unlock;
        };
    }

    private static void wakes(RLock holder, RLock waiter) throws Exception {
        wakes(holder, waiter, name -> holder.unlock());
    }

    /** The lease outlasts the wait, so only the unlock message can wake the waiter. `end` gets the lock's name. */
    static void wakes(RLock holder, RLock waiter, Checks.Check end) throws Exception {
        take(holder);
        var started = new CompletableFuture<Thread>();
        var waiting = Checks.spawn(() -> {
            started.complete(Thread.currentThread());
            take(waiter);
            waiter.unlock();
            return null;
        });
        Thread thread = Checks.result(started);
        Checks.eventually("the waiter is parked", () -> {
            var frames = Arrays.stream(thread.getStackTrace()).map(StackTraceElement::getClassName).toList();
            return frames.contains(Semaphore.class.getName()) && thread.getState() == Thread.State.TIMED_WAITING;
        });
        end.run(holder.getName());
        Checks.result(waiting);
    }

    private void reentrant(String name, Kind kind) throws Exception {
        RLock lock = kind.apply(a, name);
        take(lock);
        take(lock);
        Checks.equal(2, lock.getHoldCount());
        lock.unlock();
        Checks.check(lock.isHeldByCurrentThread(), "one hold remains");
        lock.unlock();
        exclusive(name, kind);
    }

    void exclusive(String name, Kind kind) throws Exception {
        RLock mine = kind.apply(a, name);
        RLock theirs = kind.apply(b, name);
        take(mine);
        Checks.check(theirs.isLocked() && theirs.remainTimeToLive() > 0, "the other client sees the lock and its TTL");
        Checks.check(!theirs.tryLock(), "a held lock is refused");
        Checks.check(!theirs.tryLock(100, MILLISECONDS), "a wait for a held lock times out");
        Checks.fails(IllegalMonitorStateException.class, theirs::unlock);
        Checks.check(theirs.forceUnlock(), "a forced unlock succeeds");
        Checks.check(!mine.isHeldByCurrentThread(), "the holder sees the forced unlock");

        Checks.contend(1, taking(mine), taking(mine), taking(theirs), taking(theirs));

        Checks.check(mine.tryLock(Checks.WAIT_MS, 200, MILLISECONDS), "a short lease is acquired");
        take(theirs);
        Checks.fails(IllegalMonitorStateException.class, mine::unlock);
        theirs.unlock();
        Checks.check(!mine.isLocked(), "the lock is free");
    }

    private void fairOrder(String name) throws Exception {
        RLock lock = a.getFairLock(name);
        take(lock);
        var order = new CopyOnWriteArrayList<Integer>();
        var waiters = new ArrayList<Future<?>>();
        for (int place : List.of(1, 2, 3)) {
            RLock waiter = (place == 2 ? a : b).getFairLock(name);
            waiters.add(Checks.spawn(() -> {
                take(waiter);
                order.add(place);
                waiter.unlock();
                return null;
            }));
            var queue = a.getList("redisson_lock_queue:{" + name + "}", StringCodec.INSTANCE);
            Checks.eventually("the waiter is queued", () -> queue.readAll().size() == place);
        }
        lock.unlock();
        for (var waiter : waiters) {
            Checks.result(waiter);
        }
        Checks.equal(List.of(1, 2, 3), order);
    }

    private void readers(String name) throws Exception {
        var mine = a.getReadWriteLock(name);
        var theirs = b.getReadWriteLock(name);
        take(mine.readLock());
        take(mine.readLock());
        take(theirs.readLock());
        Checks.equal(2, mine.readLock().getHoldCount());
        mine.readLock().unlock();
        mine.readLock().unlock();
        Checks.check(!mine.writeLock().tryLock(), "a reader excludes a writer");
        theirs.readLock().unlock();

        take(mine.writeLock());
        Checks.check(!theirs.readLock().tryLock(), "a writer excludes a reader");
        take(mine.readLock());
        mine.writeLock().unlock();
        Checks.check(theirs.readLock().tryLock(), "a downgraded lock admits readers");
        Checks.check(theirs.readLock().forceUnlock(), "a forced unlock succeeds");

        wakes(mine.writeLock(), theirs.writeLock());
        wakes(mine.writeLock(), theirs.readLock());
        wakes(mine.readLock(), theirs.writeLock());
        Checks.contend(1, taking(mine.readLock()), taking(mine.writeLock()), taking(theirs.writeLock()));
    }

    private void multi(BiFunction<RedissonClient, List<String>, RLock> over) throws Exception {
        RLock mine = over.apply(a, List.of("x", "y"));
        RLock overlapping = over.apply(b, List.of("y", "z"));
        RLock disjoint = over.apply(b, List.of("z"));
        take(mine);
        Checks.check(mine.isHeldByCurrentThread(), "the set is held");
        Checks.check(!overlapping.tryLock(), "an overlapping set is refused");
        take(disjoint);
        disjoint.unlock();
        mine.unlock();
        Checks.contend(1, taking(mine), taking(overlapping), taking(over.apply(b, List.of("x", "y"))));
    }
}
