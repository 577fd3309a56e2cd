package leasestore.client;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import leasestore.client.CallFailure.Kind;

/** Keeps a password on this host, for a client that has chosen neither TLS nor plain text. */
final class PlainTextGuard {
    /** How long the check of the server list waits for a name. A slower one is checked when the client connects to it. */
    private static final long CHECK_NAME_WITHIN_MS = 250;

    private final List<Servers.Address> addresses;
    private final Dialer.Resolver resolver;
    /** The listed servers that are on other hosts, or null until the first connection. */
    private volatile List<Servers.Address> remote;

    PlainTextGuard(List<Servers.Address> addresses, Dialer.Resolver resolver) {
        this.addresses = addresses;
        this.resolver = resolver;
    }

    /** Refuses a connection to another host. If the list names one, it refuses all, because a failover would fail. */
    void check(Servers.Address address, InetAddress ip) throws CallFailure {
        if (!isLocal(ip)) {
            throw refusal(address);
        }
        if (remote == null) {
            List<CompletableFuture<Boolean>> checks = addresses.stream().map(this::startCheck).toList();
            remote = IntStream.range(0, checks.size()).filter(index -> checks.get(index).join()).mapToObj(addresses::get).toList();
        }
        List<Servers.Address> refused = remote;
        if (!refused.isEmpty()) {
            throw refusal(refused.get(0));
        }
    }

    private CompletableFuture<Boolean> startCheck(Servers.Address address) {
        if (HostNames.isLiteral(address.host())) {
            return CompletableFuture.completedFuture(isRemote(address));
        }
        return CompletableFuture.supplyAsync(() -> isRemote(address), Threads.POOL)
            .completeOnTimeout(false, CHECK_NAME_WITHIN_MS, TimeUnit.MILLISECONDS);
    }

    private boolean isRemote(Servers.Address address) {
        try {
            return !Stream.of(resolver.resolve(address.host())).allMatch(PlainTextGuard::isLocal);
        } catch (UnknownHostException error) {
            // It is checked when the client connects to it.
            return false;
        }
    }

    /** A connection to the wildcard address stays on this host too. */
    private static boolean isLocal(InetAddress ip) {
        return ip.isLoopbackAddress() || ip.isAnyLocalAddress();
    }

    private static CallFailure refusal(Servers.Address address) {
        return new CallFailure(Kind.REFUSED, "refusing to send the password to " + address + " in plain text; enable TLS, or write redis://"
            + address + " if the network is trusted", null);
    }
}
