package leasestore.client;

import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * A client of lease-store. It is thread-safe, and one is enough for an application.
 *
 * <pre>{@code
 * try (FenceClient client = FenceClient.connect("10.0.0.1:7420,10.0.0.2:7420,10.0.0.3:7420");
 *      Lease lease = client.lease("lock:order-42").ttl(Duration.ofSeconds(5)).acquire()) {
 *     pay(lease.token());
 * }
 * }</pre>
 *
 * <p>The client keeps one connection to each node. At the node that it is using, it opens a second connection for renewals, and one for each
 * name that it is waiting for. After those waits, it keeps up to eight of their connections open for reuse. If the node has reached its
 * connection limit, the client sends renewals on the first connection, and polls for the names.
 */
public final class FenceClient implements AutoCloseable {
    private static final Logger LOG = LoggerFactory.getLogger(FenceClient.class);

    final Settings settings;
    final Cluster cluster;
    final Watchdog watchdog;
    final Cleanup cleanup;
    final NameQueues queues;
    final Throttle acquireThrottle;
    final WaitLimit waitLimit;
    final OutageMonitor outages;
    final ScopedLeases scopedLeases = new ScopedLeases();
    final SelfWaits selfWaits = new SelfWaits();
    final Set<Acquisition> acquisitions = ConcurrentHashMap.newKeySet();
    private final String requestPrefix = Long.toUnsignedString(UUID.randomUUID().getLeastSignificantBits(), 36) + "-";
    private final AtomicLong requests = new AtomicLong();
    private final AtomicBoolean closed = new AtomicBoolean();
    private final CompletableFuture<Void> terminated = new CompletableFuture<>();

    FenceClient(Settings settings) {
        this.settings = settings;
        cluster = new Cluster(settings);
        cleanup = new Cleanup(cluster, settings.clock());
        watchdog = new Watchdog(cluster, cleanup, settings);
        queues = new NameQueues(settings.clock());
        acquireThrottle = new Throttle(settings);
        waitLimit = new WaitLimit(settings.maxWaiters());
        outages = new OutageMonitor(settings, this::pingOnce);
    }

    /**
     * Connects with the default settings.
     *
     * @param servers as for {@link #builder}
     * @throws LeaseException if no node is reachable or accepts the credentials
     */
    public static FenceClient connect(String servers) {
        return builder(servers).connect();
    }

    /**
     * Returns a builder for a client with other settings.
     *
     * <p>If a node moves to a new address, the client finds it without any JVM setting. It avoids the JVM's DNS cache by varying the case of the
     * host name's letters, so the delay depends on their number: at most 250 ms with eight or more, about 2 s with four, and 30 s with one. If a
     * look-up fails or takes more than 50 ms, the client uses the last good answer.
     *
     * @param servers all nodes, separated by commas, as {@code HOST:PORT} or {@code redis[s]://[USER:PASSWORD@]HOST:PORT[/DB]}
     */
    public static FenceClientBuilder builder(String servers) {
        return new FenceClientBuilder(servers);
    }

    /** Starts a request for a lease. A name has 1 to 1,024 bytes of UTF-8. */
    public LeaseRequest lease(String name) {
        return leases(Arrays.asList(name));
    }

    /** Starts a request for up to 64 names. They are granted together, so their order cannot cause a deadlock. */
    public LeaseRequest leases(List<String> names) {
        return LeaseRequest.of(this, names);
    }

    /** Returns the name under which the store shows this client's leases. */
    public String owner() {
        return settings.owner();
    }

    /**
     * Checks that the store can serve requests, with a read that needs a quorum. If the user may not read the name
     * {@code fence-client:ping}, it checks only that a node knows a leader.
     *
     * @throws LeaseException if the store cannot serve requests
     */
    public void ping() {
        try {
            pingOnce();
        } catch (UnknownOutcomeException unanswered) {
            // Silently dropped connections to several nodes can use up all attempts.
            pingOnce();
        }
    }

    private void pingOnce() {
        String operation = "reach lease-store";
        checkOpen(operation);
        var retry = new Retry(settings.clock(), operation, settings.requestTimeout());
        try {
            try {
                cluster.ask(retry, List.of("LEASE.GET", "fence-client:ping"));
            } catch (LeaseException error) {
                if (!error.getMessage().contains(" replied NOPERM ")) {
                    throw error;
                }
                if (cluster.ask(retry, List.of("LEASE.LEADER")).item(1).value() == null) {
                    throw new StoreUnavailableException("cannot " + operation + ": it has no leader", null);
                }
            }
        } catch (InterruptedException error) {
            throw interrupted(operation, error);
        }
    }

    /**
     * Closes the client. New acquires and those in progress fail. Open leases are lost and left to expire, because their
     * work may still be running. {@linkplain LeaseRequest#scoped Scoped} ones first stay valid until their work ends, for
     * at most the close timeout.
     *
     * <p>It waits for that work, and then up to the operation timeout for the store to confirm the releases. On a thread
     * that acquired a scoped lease which is still open, it returns at once and finishes in the background.
     */
    @Override
    public void close() {
        boolean insideWork = scopedLeases.anyAcquiredBy(Thread.currentThread());
        if (!closed.getAndSet(true)) {
            beginClose();
            if (insideWork) {
                // Not a daemon, so that the releases are sent before the JVM exits.
                var closer = new Thread(this::finishClose, "fence-client-close");
                closer.setDaemon(false);
                closer.start();
            } else {
                finishClose();
            }
        } else if (!insideWork) {
            terminated.join();
        }
    }

    private void beginClose() {
        acquireThrottle.permits.close();
        waitLimit.permits.close();
        // After this, no acquire can add a lease.
        acquisitions.forEach(Acquisition::cancel);
        watchdog.plainHolds().forEach(hold -> abandon(hold, "the client was closed before the lease was released"));
    }

    /** Marks a lease as lost and leaves it to expire, because its work may still be running. */
    private void abandon(Hold hold, String reason) {
        long remaining = hold.abandon(reason);
        if (remaining > 0) {
            LOG.warn("lease {} is left to expire: {}", hold.name, reason);
            if (hold.minHoldLeft() > remaining) {
                cleanup.send(hold.name, () -> hold.expireCommand(Math.max(hold.minHoldLeft(), hold.ttl)));
            }
        } else if (hold.isStopped()) {
            // Another thread is releasing it, which closing the connections would interrupt.
            cleanup.send(hold.name, hold::releaseCommand);
        }
    }

    private void finishClose() {
        try {
            for (Lease lease : scopedLeases.await(settings.closeTimeout())) {
                lease.holds.forEach(hold -> abandon(hold, "the client was closed, and the work did not end within the close timeout"));
            }
            watchdog.close();
            cleanup.close(settings.operationTimeout());
            cluster.close();
        } finally {
            terminated.complete(null);
        }
    }

    String nextRequestId() {
        return requestPrefix + Long.toString(requests.incrementAndGet(), 36);
    }

    void checkOpen(String operation) {
        if (closed.get()) {
            throw new LeaseException("cannot " + operation + ": the client is closed", null);
        }
    }

    static LeaseException interrupted(String operation, InterruptedException error) {
        Thread.currentThread().interrupt();
        return new LeaseException("cannot " + operation + ": the thread was interrupted", error);
    }
}
