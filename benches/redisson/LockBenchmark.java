import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.ToDoubleFunction;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;
import org.redisson.config.ReadMode;

/** Redisson's lock and unlock on three lease-store nodes, and on Redis with two acknowledging replicas. */
final class LockBenchmark {
    private static final int THREADS = 64;
    private static final double TARGET = 1.3;
    private static final int WARM_UP_ROUNDS = 5;
    private static final ExecutorService POOL = Executors.newFixedThreadPool(THREADS);

    /** A cycle is one lock and its unlock. CPU times are in microseconds per cycle. */
    private record Round(long cycles, double perSecond, double clientCpu, double serverCpu) {}

    private final Servers servers;
    private final RedissonClient client;
    private final List<Round> rounds = new ArrayList<>();

    private LockBenchmark(Servers servers) {
        this.servers = servers;
        var config = new Config();
        var sentinels = config.useSentinelServers().setMasterName(Servers.SERVICE).setReadMode(ReadMode.MASTER);
        servers.sentinels().forEach(port -> sentinels.addSentinelAddress("redis://" + Servers.HOST + ":" + port));
        client = Redisson.create(config);
    }

    /** Arguments: lease-store, redis-server, data directory, rounds, seconds per round. */
    public static void main(String[] args) throws Exception {
        Runtime.getRuntime().addShutdownHook(new Thread(() -> ProcessHandle.current().children().forEach(child -> {
            child.destroyForcibly();
            child.onExit().join();
        })));
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(2);
        });
        Path dir = Path.of(args[2]);
        if (Files.getFileStore(dir).type().equals("tmpfs")) {
            throw new IllegalArgumentException(dir + " is on tmpfs, where syncs are free; set BENCH_DIR to a directory on a disk");
        }
        int rounds = Integer.parseInt(args[3]);
        long nanos = (long) (Double.parseDouble(args[4]) * 1e9);
        var store = new LockBenchmark(Servers.leaseStore(args[0], dir));
        var redis = new LockBenchmark(Servers.redis(args[1], dir));

        for (int round = 0; round < WARM_UP_ROUNDS; round++) {
            store.measure(nanos);
            redis.measure(nanos);
        }
        long waitsBefore = redis.waits();
        var ratios = new ArrayList<Double>();
        for (int round = 0; round < rounds; round++) {
            for (var system : round % 2 == 0 ? List.of(store, redis) : List.of(redis, store)) {
                system.rounds.add(system.measure(nanos));
            }
            double ours = store.rounds.get(round).perSecond();
            double theirs = redis.rounds.get(round).perSecond();
            ratios.add(ours / theirs);
            System.out.printf("round %2d: lease-store %,.0f/s, Redis %,.0f/s, ratio %.2f%n", round + 1, ours, theirs, ours / theirs);
        }
        double waits = (double) (redis.waits() - waitsBefore) / redis.rounds.stream().mapToLong(Round::cycles).sum();
        if (waits < 2) {
            throw new IllegalStateException("Redis got " + waits + " WAIT commands per cycle, not 2: the comparison is invalid");
        }

        System.out.println("\n| System | Cycles per second | Client CPU per cycle | Server CPU per cycle |\n|---|---:|---:|---:|");
        store.print("lease-store, three nodes");
        redis.print("Redis, two replicas, `appendfsync always`, %.2f `WAIT` per cycle".formatted(waits));
        double ratio = median(ratios, Double::doubleValue);
        System.out.printf("%nMedian ratio %.2f, target %.1f: %s%n", ratio, TARGET, ratio >= TARGET ? "met" : "MISSED");
        store.client.shutdown();
        redis.client.shutdown();
        System.exit(ratio >= TARGET ? 0 : 1);
    }

    private Round measure(long nanos) throws Exception {
        Duration clientCpu = ownCpuTime();
        Duration serverCpu = servers.cpuTime();
        long start = System.nanoTime();
        var threads = IntStream.range(0, THREADS).<Callable<Long>>mapToObj(thread -> () -> {
            RLock lock = client.getLock("lock:bench:" + thread);
            long cycles = 0;
            do {
                lock.lock();
                lock.unlock();
                cycles++;
            } while (System.nanoTime() - start < nanos);
            return cycles;
        }).toList();
        long cycles = 0;
        for (var thread : POOL.invokeAll(threads)) {
            cycles += thread.get();
        }
        return new Round(cycles, cycles * 1e9 / (System.nanoTime() - start),
            ownCpuTime().minus(clientCpu).toNanos() / 1e3 / cycles, servers.cpuTime().minus(serverCpu).toNanos() / 1e3 / cycles);
    }

    /** The number of WAIT and WAITAOF commands that the master has served. */
    private long waits() {
        try (var master = servers.master()) {
            return Pattern.compile("cmdstat_wait(?:aof)?:calls=(\\d+)").matcher(master.info("commandstats"))
                .results().mapToLong(calls -> Long.parseLong(calls.group(1))).sum();
        }
    }

    private void print(String system) {
        System.out.printf("| %s | %,.0f | %.0f us | %.0f us |%n",
            system, median(rounds, Round::perSecond), median(rounds, Round::clientCpu), median(rounds, Round::serverCpu));
    }

    private static Duration ownCpuTime() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow();
    }

    private static <T> double median(List<T> items, ToDoubleFunction<T> value) {
        double[] sorted = items.stream().mapToDouble(value).sorted().toArray();
        return (sorted[(sorted.length - 1) / 2] + sorted[sorted.length / 2]) / 2;
    }
}
