package leasestore.client;

import java.net.InetAddress;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.UUID;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;

/** The settings of a {@link FenceClient}. The defaults need no tuning for failover. Invalid values throw {@link IllegalArgumentException}. */
public final class FenceClientBuilder {
    private final String servers;
    private final List<LeaseListener> listeners = new ArrayList<>();
    private String user;
    private String password;
    private Supplier<SSLContext> tls;
    private String clusterId;
    private String owner;
    private long defaultTtl = 10 * Clock.SECOND;
    private long requestTimeout = 2 * Clock.SECOND;
    private long operationTimeout = 5 * Clock.SECOND;
    private long closeTimeout = 10 * Clock.SECOND;
    private int maxWaiters = 256;
    Clock clock = Clock.system();
    Dialer.Resolver resolver = InetAddress::getAllByName;

    FenceClientBuilder(String servers) {
        this.servers = Objects.requireNonNull(servers, "the server list is null");
    }

    /** Sets the user. Null or empty means {@code default}. */
    public FenceClientBuilder user(String user) {
        this.user = user == null || user.isEmpty() ? null : user;
        return this;
    }

    /** Sets the password. Null or empty means none. Without TLS or a {@code redis://} URL, every server must be on loopback. */
    public FenceClientBuilder password(String password) {
        this.password = password == null || password.isEmpty() ? null : password;
        return this;
    }

    /** Uses TLS with this context. Without one, {@code rediss://} URLs use the JVM's trust store. Host names are always verified. */
    public FenceClientBuilder tls(SSLContext context) {
        Objects.requireNonNull(context, "the TLS context is null");
        tls = () -> context;
        return this;
    }

    /** Uses TLS, and trusts only the certificate authorities in this PEM file. It is read now, and for each new connection. */
    public FenceClientBuilder tlsCa(Path file) {
        tls = new CaFile(file)::current;
        return this;
    }

    /**
     * Pins the cluster: a node that does not report this {@code lease_cluster_id} in {@code INFO cluster} is refused. A restore
     * changes the id. Null, the default, means the cluster that the nodes agree on.
     */
    public FenceClientBuilder clusterId(String id) {
        if (id != null && !id.matches("[0-9a-fA-F]{16}")) {
            throw new IllegalArgumentException("the cluster id must be 16 hexadecimal digits, not '" + id + "'");
        }
        clusterId = id == null ? null : id.toLowerCase(Locale.ROOT);
        return this;
    }

    /** Sets the holder's name that operators see. It must be unique. The default has the host, the process id and a random part. */
    public FenceClientBuilder owner(String owner) {
        this.owner = LeaseRequest.checkName("owner", owner);
        return this;
    }

    /** Sets the TTL of requests that give none. The default is 10 s. */
    public FenceClientBuilder defaultTtl(Duration ttl) {
        defaultTtl = LeaseRequest.checkTtl("the default TTL", ttl);
        return this;
    }

    /** Sets how long one attempt waits for a connection and a reply before the next node is tried. The default is 2 s. */
    public FenceClientBuilder requestTimeout(Duration timeout) {
        requestTimeout = checkTimeout("request", timeout);
        return this;
    }

    /** Sets for how long a failed operation is retried, unless it has a longer wait. The default is 5 s. */
    public FenceClientBuilder operationTimeout(Duration timeout) {
        operationTimeout = checkTimeout("operation", timeout);
        return this;
    }

    /** Sets how long {@link FenceClient#close()} waits for scoped work. The default is 10 s. */
    public FenceClientBuilder closeTimeout(Duration timeout) {
        if (timeout == null || timeout.isNegative()) {
            throw new IllegalArgumentException("the close timeout must be zero or more, not " + timeout);
        }
        closeTimeout = Clock.nanos(timeout);
        return this;
    }

    /** Adds a listener for acquires, releases and losses. */
    public FenceClientBuilder listener(LeaseListener listener) {
        listeners.add(Objects.requireNonNull(listener, "the listener is null"));
        return this;
    }

    /** Sets how many connections may wait at the store. All calls for one name share one, and further names poll. The default is 256. */
    public FenceClientBuilder maxWaiters(int count) {
        if (count < 1) {
            throw new IllegalArgumentException("the maximum number of waiters must be at least 1, not " + count);
        }
        maxWaiters = count;
        return this;
    }

    /** Returns a client that connects in the background, so that an application can start while the store is down. */
    public FenceClient build() {
        var parsed = new Servers(servers, user, password);
        var greeting = new ArrayList<List<String>>();
        if (parsed.user != null || parsed.password != null) {
            greeting.add(List.of("AUTH", Objects.requireNonNullElse(parsed.user, "default"), Objects.requireNonNullElse(parsed.password, "")));
        }
        if (parsed.database != null) {
            greeting.add(List.of("SELECT", parsed.database.toString()));
        }
        greeting.add(List.of("PING"));
        Supplier<SSLContext> context = tls == null && Boolean.TRUE.equals(parsed.tls) ? defaultTls() : tls;
        boolean loopbackOnly = parsed.password != null && tls == null && parsed.tls == null;
        var names = new HostNames(resolver, clock);
        PlainTextGuard guard = loopbackOnly ? new PlainTextGuard(parsed.addresses, names) : null;
        return new FenceClient(new Settings(parsed.addresses, greeting, context, guard, owner == null ? uniqueOwner() : owner,
            defaultTtl, requestTimeout, operationTimeout, closeTimeout, maxWaiters, clock, clusterId,
            names, new Listeners(List.copyOf(listeners))));
    }

    /**
     * Returns a client once a node has accepted its connection. It retries for the operation timeout, except after wrong
     * credentials, certificates or cluster ids.
     *
     * @throws LeaseException if no node is reachable or accepts the credentials
     */
    public FenceClient connect() {
        FenceClient client = build();
        try {
            client.cluster.reach();
            return client;
        } catch (InterruptedException error) {
            client.close();
            throw FenceClient.interrupted("connect to lease-store", error);
        } catch (RuntimeException error) {
            client.close();
            throw error;
        }
    }

    private static long checkTimeout(String which, Duration timeout) {
        if (timeout == null || timeout.compareTo(Duration.ofMillis(1)) < 0 || timeout.compareTo(Duration.ofHours(1)) > 0) {
            throw new IllegalArgumentException("the " + which + " timeout must be between 1 ms and 1 h, not " + timeout);
        }
        return timeout.toNanos();
    }

    private static Supplier<SSLContext> defaultTls() {
        try {
            SSLContext context = SSLContext.getDefault();
            return () -> context;
        } catch (GeneralSecurityException error) {
            throw new IllegalArgumentException("the JVM's TLS settings are invalid: " + error, error);
        }
    }

    /** The host name comes from the environment, because a lookup can block. */
    private static String uniqueOwner() {
        return System.getenv().getOrDefault("HOSTNAME", "java") + ":" + ProcessHandle.current().pid() + ":" + UUID.randomUUID().toString().substring(24);
    }
}
