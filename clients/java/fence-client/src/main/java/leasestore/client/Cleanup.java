package leasestore.client;

import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Sends the releases and cancellations that no caller waits for. If one fails, its lease expires. */
final class Cleanup {
    private static final Logger LOG = LoggerFactory.getLogger(Cleanup.class);
    private static final int THREADS = 32;
    private static final int MAX_QUEUED = 100_000;
    /** TTLs do not count down while the store is down, so it pays to outlast an outage. */
    private static final long KEEP_TRYING = 60 * Clock.SECOND;

    private final Cluster cluster;
    private final Clock clock;
    private final Set<CompletableFuture<?>> posted = ConcurrentHashMap.newKeySet();
    private final ThreadPoolExecutor executor =
        new ThreadPoolExecutor(THREADS, THREADS, 5, TimeUnit.SECONDS, new LinkedBlockingQueue<>(MAX_QUEUED), Threads::daemon);

    Cleanup(Cluster cluster, Clock clock) {
        this.cluster = cluster;
        this.clock = clock;
        executor.allowCoreThreadTimeOut(true);
    }

    /** The command is built again for each attempt. */
    void send(String name, Supplier<List<String>> command) {
        String operation = "clean up lease " + name;
        try {
            executor.execute(() -> run(operation, command));
        } catch (RejectedExecutionException error) {
            if (!executor.isShutdown()) {
                LOG.warn("cannot {}: too many requests are queued", operation);
            }
        }
    }

    /** Like {@link #send}, but the first attempt takes no thread, and precedes the caller's next request. */
    void post(String name, Supplier<List<String>> command) {
        CompletableFuture<Reply> attempt = cluster.post(command).exceptionally(failure -> {
            send(name, command);
            return null;
        });
        posted.add(attempt);
        attempt.thenRun(() -> posted.remove(attempt));
    }

    /** Gives the queued commands up to {@code timeout} to finish. It does so in an interrupted thread too. */
    void close(long timeout) {
        long deadline = clock.now() + timeout;
        CompletableFuture.allOf(posted.toArray(CompletableFuture<?>[]::new)).completeOnTimeout(null, timeout, TimeUnit.NANOSECONDS).join();
        executor.shutdown();
        boolean interrupted = Thread.interrupted();
        try {
            if (!executor.awaitTermination(deadline - clock.now(), TimeUnit.NANOSECONDS)) {
                LOG.warn("the client closed before all of its leases were released; they will expire");
            }
        } catch (InterruptedException error) {
            interrupted = true;
        }
        executor.shutdownNow();
        if (interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    private void run(String operation, Supplier<List<String>> command) {
        try {
            cluster.ask(new Retry(clock, operation, KEEP_TRYING), command);
        } catch (LeaseException error) {
            LOG.warn("{}; it will expire", error.getMessage());
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
        }
    }
}
