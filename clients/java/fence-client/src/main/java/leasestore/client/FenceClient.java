package leasestore.client;

import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;

/**
 * A client of lease-store. It is thread-safe, and one is enough for an application.
 *
 * <pre>{@code
 * try (FenceClient client = FenceClient.connect("10.0.0.1:7420,10.0.0.2:7420,10.0.0.3:7420");
 *      Lease lease = client.lease("lock:order-42").ttl(Duration.ofSeconds(5)).acquire()) {
 *     pay(lease.token());
 * }
 * }</pre>
 */
public final class FenceClient implements AutoCloseable {
    final Settings settings;
    final Cluster cluster;
    final Watchdog watchdog;
    final Cleanup cleanup;
    final Semaphore waiterPermits;
    final Set<Acquisition> acquisitions = ConcurrentHashMap.newKeySet();
    private final String requestPrefix = Long.toUnsignedString(UUID.randomUUID().getLeastSignificantBits(), 36) + "-";
    private final AtomicLong requests = new AtomicLong();
    private final AtomicBoolean closed = new AtomicBoolean();

    FenceClient(Settings settings) {
        this.settings = settings;
        cluster = new Cluster(settings);
        watchdog = new Watchdog(cluster, settings);
        cleanup = new Cleanup(cluster, settings.clock());
        waiterPermits = new Semaphore(settings.maxWaiters(), true);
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
     * Closes the client. Acquires in progress fail, and leases that are still open are lost and then released. It waits
     * up to the operation timeout for the store to confirm this.
     */
    @Override
    public void close() {
        if (closed.getAndSet(true)) {
            return;
        }
        List<Acquisition> unfinished = List.copyOf(acquisitions);
        List<Hold> holds = watchdog.close();
        holds.forEach(hold -> hold.lose("the client was closed"));
        unfinished.forEach(Acquisition::cancel);
        holds.forEach(hold -> cleanup.send(hold.releaseCommand()));
        cleanup.close(settings.operationTimeout());
        cluster.close();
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
