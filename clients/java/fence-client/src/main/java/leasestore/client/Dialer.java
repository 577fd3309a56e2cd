package leasestore.client;

import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorCompletionService;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import leasestore.client.CallFailure.Kind;

/**
 * Opens transports to one entry of the server list, whose host name may have several IP addresses. It keeps to one of
 * them until that fails, so that one probe covers all connections. Then it resolves the name again and tries them all.
 */
final class Dialer {
    /** How long an IP address may stay silent before the next one is tried as well. */
    private static final long MAX_HEAD_START = 250 * Clock.MILLISECOND;

    interface Resolver {
        InetAddress[] resolve(String host) throws UnknownHostException;
    }

    /** Decides whether a node may be used, before any request is sent to it. */
    interface Admission {
        void check(Identity node) throws CallFailure;
    }

    final Servers.Address address;
    private final Settings settings;
    private final Admission admission;
    private volatile InetAddress current;
    private volatile InetAddress lastFailed;
    private volatile boolean hasAlternatives;
    private volatile boolean untrusted;

    Dialer(Servers.Address address, Settings settings, Admission admission) {
        this.address = address;
        this.settings = settings;
        this.admission = admission;
    }

    /** Returns the IP address in use, or null if the next connection chooses one. */
    InetAddress current() {
        return current;
    }

    /** Moves on from an IP address once, however many requests saw it fail. */
    synchronized void failed(InetAddress ip) {
        if (ip != null && ip.equals(current)) {
            lastFailed = ip;
            current = null;
        }
    }

    /** Returns whether new requests should avoid this IP address. */
    boolean hasLeft(InetAddress ip) {
        InetAddress inUse = current;
        return inUse == null ? hasAlternatives : !inUse.equals(ip);
    }

    /** Returns whether the latest connection failed because of a certificate or a cluster id. */
    boolean isUntrusted() {
        return untrusted;
    }

    /** Returns an admitted transport. When {@code closed} completes, the attempt is aborted or the transport is closed. */
    Transport dial(CompletableFuture<?> closed) throws CallFailure, UnknownHostException, InterruptedException {
        var transports = new ArrayList<Transport>();
        for (InetAddress ip : candidates()) {
            var transport = new Transport(address, ip, settings);
            closed.thenRun(transport::close);
            transports.add(transport);
        }
        try {
            Transport winner = race(transports);
            transports.remove(winner);
            adopt(winner.ip);
            return winner;
        } catch (CallFailure failure) {
            untrusted = failure.kind == Kind.UNTRUSTED;
            throw failure;
        } finally {
            transports.forEach(Transport::close);
        }
    }

    private synchronized void adopt(InetAddress ip) {
        untrusted = false;
        if (current == null) {
            current = ip;
        }
    }

    private List<InetAddress> candidates() throws UnknownHostException {
        InetAddress inUse = current;
        if (inUse != null) {
            return List.of(inUse);
        }
        var all = new ArrayList<>(List.of(settings.resolver().resolve(address.host())));
        hasAlternatives = all.size() > 1;
        // The address that failed goes last.
        Collections.rotate(all, -(all.indexOf(lastFailed) + 1));
        return all;
    }

    /** The race includes the greeting, because a paused node still accepts connections. */
    private Transport race(List<Transport> transports) throws CallFailure, InterruptedException {
        long headStart = Math.min(MAX_HEAD_START, settings.requestTimeout() / (2L * transports.size()));
        var attempts = new ExecutorCompletionService<Transport>(Threads.POOL);
        var untried = transports.iterator();
        var failures = new ArrayList<CallFailure>();
        while (failures.size() < transports.size()) {
            if (untried.hasNext()) {
                attempts.submit(untried.next()::open);
            }
            Future<Transport> finished = untried.hasNext() ? attempts.poll(headStart, TimeUnit.NANOSECONDS) : attempts.take();
            try {
                if (finished != null) {
                    return admit(finished);
                }
            } catch (CallFailure failure) {
                if (failure.kind == Kind.REFUSED) {
                    throw failure;
                }
                failures.add(failure);
            }
        }
        // A node that answered explains more than one that is unreachable.
        throw failures.stream().filter(failure -> failure.kind != Kind.NOT_SENT).findFirst().orElse(failures.get(0));
    }

    private Transport admit(Future<Transport> finished) throws CallFailure, InterruptedException {
        try {
            Transport transport = finished.get();
            admission.check(transport.identity());
            return transport;
        } catch (ExecutionException error) {
            throw (CallFailure) error.getCause();
        }
    }
}
