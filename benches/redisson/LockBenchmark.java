import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.Function;
import java.util.function.ToDoubleFunction;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import leasestore.client.FenceClient;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;
import org.redisson.config.ReadMode;

/** The Java client and Redisson on three lease-store nodes, against Redisson on Redis with two acknowledging replicas. */
final class LockBenchmark {
    private static final int THREADS = 64;
    private static final int WARM_UP_ROUNDS = 5;
    private static final ExecutorService POOL = Executors.newFixedThreadPool(THREADS);

    /** A cycle is one lock and its unlock. CPU times are in microseconds per cycle. */
    private record Round(long cycles, double perSecond, double clientCpu, double serverCpu) {}

    private final Servers servers;
    /** Gives a thread its cycle on a lock name. */
    private final Function<String, Runnable> cycleOn;
    private final List<Round> rounds = new ArrayList<>();

    private LockBenchmark(Servers servers, Function<String, Runnable> cycleOn) {
        this.servers = servers;
        this.cycleOn = cycleOn;
    }

    private static LockBenchmark redisson(Servers servers) {
        var config = new Config();
        var sentinels = config.useSentinelServers().setMasterName(Servers.SERVICE).setReadMode(ReadMode.MASTER);
        servers.sentinels().forEach(port -> sentinels.addSentinelAddress("redis://" + Servers.HOST + ":" + port));
        RedissonClient client = Redisson.create(config);
        return new LockBenchmark(servers, name -> {
            RLock lock = client.getLock(name);
            return () -> {
                lock.lock();
                lock.unlock();
            };
        });
    }

    private static LockBenchmark fenceClient(Servers servers) {
        var client = FenceClient.connect(String.join(",", servers.sentinels().stream().map(port -> Servers.HOST + ":" + port).toList()));
        return new LockBenchmark(servers, name -> () -> client.lease(name).waitUpTo(Duration.ofMinutes(1)).acquire().release());
    }

    /** Arguments: rounds, seconds per round. */
    public static void main(String[] args) throws Exception {
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(2);
        });
        int rounds = Integer.parseInt(args[0]);
        long nanos = (long) (Double.parseDouble(args[1]) * 1e9);
        Servers nodes = Servers.leaseStore();
        var client = fenceClient(nodes);
        var store = redisson(nodes);
        var redis = redisson(Servers.redis());
        var systems = new ArrayList<>(List.of(client, store, redis));

        for (int round = 0; round < WARM_UP_ROUNDS; round++) {
            for (var system : systems) {
                system.measure(nanos);
            }
        }
        long waitsBefore = redis.waits();
        for (int round = 0; round < rounds; round++) {
            for (var system : systems) {
                system.rounds.add(system.measure(nanos));
            }
            Collections.rotate(systems, 1);
            System.out.printf("round %2d: Java client %,.0f/s, Redisson on lease-store %,.0f/s, Redisson on Redis %,.0f/s%n", round + 1,
                client.rounds.get(round).perSecond(), store.rounds.get(round).perSecond(), redis.rounds.get(round).perSecond());
        }
        double waits = (double) (redis.waits() - waitsBefore) / redis.rounds.stream().mapToLong(Round::cycles).sum();
        if (waits < 2) {
            throw new IllegalStateException("Redis got " + waits + " WAIT commands per cycle, not 2: the comparison is invalid");
        }

        System.out.println("\n| System | Cycles per second | Client CPU per cycle | Server CPU per cycle |\n|---|---:|---:|---:|");
        client.print("Java client on three nodes");
        store.print("Redisson on three nodes");
        redis.print("Redisson on Redis, two replicas, `appendfsync always`, %.2f `WAIT` per cycle".formatted(waits));
        System.out.println();
        System.out.printf("Redisson on lease-store: median ratio to Redis %.2f%n", store.ratioTo(redis));
        System.out.printf("Java client on lease-store: median ratio to Redis %.2f%n", client.ratioTo(redis));
        System.exit(0);
    }

    private double ratioTo(LockBenchmark redis) {
        List<Integer> indexes = IntStream.range(0, rounds.size()).boxed().toList();
        return median(indexes, i -> rounds.get(i).perSecond() / redis.rounds.get(i).perSecond());
    }

    private Round measure(long nanos) throws Exception {
        Duration clientCpu = ownCpuTime();
        Duration serverCpu = servers.cpuTime();
        long start = System.nanoTime();
        var threads = IntStream.range(0, THREADS).<Callable<Long>>mapToObj(thread -> () -> {
            Runnable cycle = cycleOn.apply("lock:bench:" + thread);
            long cycles = 0;
            do {
                cycle.run();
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
