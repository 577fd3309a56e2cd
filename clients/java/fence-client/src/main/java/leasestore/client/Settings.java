package leasestore.client;

import java.util.List;
import javax.net.ssl.SSLContext;

/** A client's checked settings. Times are in nanoseconds, {@code greeting} opens each connection, and {@code tls} and {@code clusterId} may be null. */
record Settings(List<Servers.Address> addresses, List<List<String>> greeting, SSLContext tls, String owner, long defaultTtl,
                long requestTimeout, long operationTimeout, long closeTimeout, int maxWaiters, Clock clock, String clusterId,
                Dialer.Resolver resolver, Listeners listeners) {}
