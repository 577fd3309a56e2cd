package leasestore.client;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.List;
import java.util.stream.Stream;
import leasestore.client.CallFailure.Kind;

/** Keeps a password on this host, for a client that has chosen neither TLS nor plain text. */
final class PlainTextGuard {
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
            remote = addresses.stream().filter(this::isRemote).toList();
        }
        List<Servers.Address> refused = remote;
        if (!refused.isEmpty()) {
            throw refusal(refused.get(0));
        }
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
