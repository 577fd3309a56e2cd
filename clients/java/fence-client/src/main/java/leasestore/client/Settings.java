package leasestore.client;

import java.util.List;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;

/**
 * A client's checked settings. Times are in nanoseconds, {@code greeting} opens each connection, and {@code tls} and {@code clusterId} may be null.
 * {@code plainTextGuard} is null unless the greeting has a password, and neither TLS nor plain text was chosen.
 */
record Settings(List<Servers.Address> addresses, List<List<String>> greeting, Supplier<SSLContext> tls, PlainTextGuard plainTextGuard,
                String owner, long defaultTtl, long requestTimeout, long operationTimeout, long closeTimeout, int maxWaiters, Clock clock,
                String clusterId, Dialer.Resolver resolver, Listeners listeners) {}
