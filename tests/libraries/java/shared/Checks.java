import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Lock;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.Jedis;

/** Runs checks concurrently, each on its own thread and with its own key name. */
final class Checks {
    static final String SERVICE = "lease-store";
    /** The limit of any single wait. */
    static final long WAIT_MS = 25_000;
    /** Longer than any wait, so that a waiter succeeds only if a release wakes it. */
    static final long LEASE_MS = 120_000;

    interface Check {
        void run(String name) throws Exception;
    }

    /** Acquires a lock or permit, and returns the action that releases it. */
    interface Acquire {
        Runnable acquire() throws Exception;
    }

    private final Map<String, Future<?>> started = new LinkedHashMap<>();

    /** The clients' threads would keep the JVM alive after an error in `main`. */
    Checks() {
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
    }

    void start(String title, Check check) {
        started.put(title, spawn(() -> {
            check.run("lock:" + UUID.randomUUID());
            return null;
        }));
    }

    /** Prints each result and exits the JVM. */
    void finish(String library) throws InterruptedException {
        int failed = 0;
        for (var check : started.entrySet()) {
            try {
                check.getValue().get(3 * WAIT_MS, TimeUnit.MILLISECONDS);
                System.out.println("ok      " + library + ": " + check.getKey());
            } catch (ExecutionException | TimeoutException error) {
                failed++;
                System.out.println("FAILED  " + library + ": " + check.getKey());
                error.printStackTrace(System.out);
            }
        }
        System.exit(failed == 0 ? 0 : 1);
    }

    /** The client address of each node in LEASE_NODES. */
    static List<String> nodes() {
        String nodes = Objects.requireNonNull(System.getenv("LEASE_NODES"), "LEASE_NODES is not set; use scripts/suites/libraries");
        return nodes.strip().lines().map(line -> line.split(" ")[0]).toList();
    }

    /** A node other than the leader, so that requests are forwarded and notifications cross nodes. */
    static HostAndPort follower() {
        try (var jedis = new Jedis(HostAndPort.from(nodes().get(0)))) {
            String leader = String.join(":", jedis.sentinelGetMasterAddrByName(SERVICE));
            return HostAndPort.from(nodes().stream().filter(node -> !node.equals(leader)).findFirst().orElseThrow());
        }
    }

    static <T> Future<T> spawn(Callable<T> work) {
        var task = new FutureTask<>(work);
        new Thread(task).start();
        return task;
    }

    static <T> T result(Future<T> future) throws Exception {
        return future.get(2 * WAIT_MS, TimeUnit.MILLISECONDS);
    }

    static void check(boolean holds, String what) {
        if (!holds) {
            throw new AssertionError("expected: " + what);
        }
    }

    static void equal(Object expected, Object actual) {
        check(Objects.equals(expected, actual), expected + ", got " + actual);
    }

    static void fails(Class<? extends RuntimeException> expected, Runnable action) {
        try {
            action.run();
        } catch (RuntimeException error) {
            if (expected.isInstance(error)) {
                return;
            }
            throw error;
        }
        throw new AssertionError("expected: " + expected.getName());
    }

    static void eventually(String what, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(WAIT_MS);
        while (!condition.call()) {
            check(System.nanoTime() < deadline, what);
            Thread.sleep(50);
        }
    }

    static Acquire waitingFor(Lock lock) {
        return () -> {
            check(lock.tryLock(WAIT_MS, TimeUnit.MILLISECONDS), "a waiter acquires the lock");
            return lock::unlock;
        };
    }

    /** One thread per contender acquires repeatedly. Every attempt must succeed, with at most `limit` holders at once. */
    static void contend(int limit, Acquire... contenders) throws Exception {
        var holders = new AtomicInteger();
        var threads = List.of(contenders).stream().map(contender -> spawn(() -> {
            for (int round = 0; round < 4; round++) {
                Runnable release = contender.acquire();
                check(holders.incrementAndGet() <= limit, "at most " + limit + " holders");
                Thread.sleep(20);
                holders.decrementAndGet();
                release.run();
            }
            return null;
        })).toList();
        for (var thread : threads) {
            result(thread);
        }
    }
}
