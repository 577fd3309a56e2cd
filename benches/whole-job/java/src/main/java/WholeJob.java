import io.lettuce.core.RedisClient;
import java.net.URI;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.stream.DoubleStream;
import java.util.stream.IntStream;
import leasestore.client.FenceClient;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import redis.clients.jedis.Jedis;

/** Compares ledger.grant with hand-written code, in alternating rounds. The script {@code run} starts it and its servers. */
record WholeJob(int rounds, double seconds, int callers) {
    private static final double MIN_RATIO_TO_RELEASE = 0.8;
    /** For the JIT compiler. */
    private static final int WARM_UP_ROUNDS = 6;
    private static final int REGRESSION_EXIT_CODE = 3;

    WholeJob {
        if (rounds < 1 || seconds <= 0 || !Double.isFinite(seconds) || callers < 1) {
            throw new IllegalArgumentException("the rounds, seconds and callers must be positive");
        }
    }

    public static void main(String[] arguments) throws Exception {
        var benchmark = new WholeJob(Integer.parseInt(arguments[0]), Double.parseDouble(arguments[1]), Integer.parseInt(arguments[2]));
        var databases = new Databases();
        benchmark.compareWithRedis(databases);
        String jar = System.getenv("RELEASE_JAR");
        if (jar != null && benchmark.compareWith(new Release(Path.of(jar)), databases) < MIN_RATIO_TO_RELEASE) {
            System.out.println("REGRESSION: the ratio to the earlier release is below " + MIN_RATIO_TO_RELEASE);
            System.exit(REGRESSION_EXIT_CODE);
        }
    }

    private double compareWith(Release release, Databases databases) throws Exception {
        try (var leases = FenceClient.connect(System.getenv("LEASE_SENTINELS"))) {
            var current = new Subject("grant", databases.withLedger(), pool -> granting(Ledger.create(leases, pool)));
            var earlier = new Subject("earlier release", databases.withLedger(release.schemaSql()), release.payers());
            alternate(List.of(current, earlier));
            current.verifyWallets();
            earlier.verifyWallets();
            return reportRatio(current, earlier);
        }
    }

    private void compareWithRedis(Databases databases) throws Exception {
        String redisUrl = System.getenv("REDIS_URL");
        try (var leases = FenceClient.connect(System.getenv("LEASE_SENTINELS")); var redis = RedisClient.create(redisUrl)) {
            var shared = new RedisLock.Shared(redis.connect());
            var perCaller = new RedisLock.PerCaller(ThreadLocal.withInitial(() -> new Jedis(URI.create(redisUrl), RedisLock.TTL_MS)));
            var fenced = new Subject("grant", databases.withLedger(), pool -> granting(Ledger.create(leases, pool)));
            var unfenced = new Subject("grant without a store", databases.withLedger(), pool -> granting(Ledger.withoutStore(pool)));
            var lettuce = new Subject("baseline on Lettuce", databases.with(HandWritten.SCHEMA), pool -> new HandWritten(shared, pool));
            var jedis = new Subject("baseline on Jedis", databases.with(HandWritten.SCHEMA), pool -> new HandWritten(perCaller, pool));
            List<Subject> subjects = List.of(fenced, lettuce, unfenced, jedis);
            alternate(subjects);

            System.out.printf("Java %s, %d callers%n%-24s %10s %12s%n", Runtime.version(), callers, "", "rewards/s", "JVM CPU, us");
            for (Subject subject : subjects) {
                subject.verifyWallets();
                System.out.printf("%-24s %10.0f %12.0f%n", subject.name,
                    median(subject.samples.stream().mapToDouble(Subject.Sample::rate)), median(subject.samples.stream().mapToDouble(Subject.Sample::cpu)));
            }
            reportRatio(unfenced, lettuce);
            reportRatio(unfenced, jedis);
            reportRatio(fenced, lettuce);
            reportRatio(fenced, jedis);
        }
    }

    /** Each round starts with the next subject. */
    private void alternate(List<Subject> subjects) throws InterruptedException, ExecutionException {
        ExecutorService threads = Executors.newFixedThreadPool(callers);
        try {
            var order = new ArrayList<>(subjects);
            for (int round = -WARM_UP_ROUNDS; round < rounds; round++) {
                for (Subject subject : order) {
                    Subject.Sample sample = subject.measure(threads, callers, seconds);
                    if (round >= 0) {
                        subject.samples.add(sample);
                    }
                }
                Collections.rotate(order, -1);
            }
        } finally {
            threads.shutdown();
        }
    }

    private double reportRatio(Subject subject, Subject baseline) {
        double[] ratios = IntStream.range(0, rounds)
            .mapToDouble(round -> subject.samples.get(round).rate() / baseline.samples.get(round).rate()).sorted().toArray();
        double median = median(DoubleStream.of(ratios));
        System.out.printf("%s / %s: %.2f (%.2f to %.2f)%n", subject.name, baseline.name, median, ratios[0], ratios[rounds - 1]);
        return median;
    }

    private static double median(DoubleStream values) {
        double[] sorted = values.sorted().toArray();
        return (sorted[(sorted.length - 1) / 2] + sorted[sorted.length / 2]) / 2;
    }

    private static Subject.Payer granting(Ledger ledger) {
        return job -> ledger.grant(Grant.of(job.player(), job.event()).item("gold", Job.GOLD));
    }
}
