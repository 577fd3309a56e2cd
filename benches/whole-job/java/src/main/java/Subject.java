import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import javax.sql.DataSource;

/** One way to pay rewards, and its measurements. */
final class Subject {
    interface Payer {
        void pay(Job job) throws SQLException;
    }

    /** Rewards per second, and the JVM's microseconds of CPU time per reward. */
    record Sample(double rate, double cpu) {}

    final String name;
    final List<Sample> samples = new ArrayList<>();
    private final DataSource pool;
    private final Payer payer;
    private final AtomicInteger rewards = new AtomicInteger();

    Subject(String name, DataSource pool, Function<DataSource, Payer> payer) {
        this.name = name;
        this.pool = pool;
        this.payer = payer.apply(pool);
    }

    Sample measure(ExecutorService threads, int callers, double seconds) throws InterruptedException, ExecutionException {
        int before = rewards.get();
        long cpuBefore = cpuNanos();
        long start = System.nanoTime();
        Callable<Void> caller = () -> {
            while (System.nanoTime() - start < seconds * 1e9) {
                payer.pay(Job.number(rewards.getAndIncrement()));
            }
            return null;
        };
        for (var result : threads.invokeAll(Collections.nCopies(callers, caller))) {
            result.get();
        }
        int paid = rewards.get() - before;
        return new Sample(paid * 1e9 / (System.nanoTime() - start), (cpuNanos() - cpuBefore) / 1e3 / paid);
    }

    void verifyWallets() throws SQLException {
        try (var connection = pool.getConnection(); var statement = connection.createStatement()) {
            ResultSet row = statement.executeQuery("SELECT gold, count(*) FROM wallet GROUP BY gold");
            if (!row.next() || row.getLong(1) != Job.GOLD || row.getLong(2) != rewards.get() || row.next()) {
                throw new IllegalStateException(name + " did not credit each of its " + rewards + " rewards once");
            }
        }
    }

    private static long cpuNanos() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toNanos();
    }
}
