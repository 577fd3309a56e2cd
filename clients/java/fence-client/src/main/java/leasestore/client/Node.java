package leasestore.client;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;

/** The connections to one node: one for renewals, a shared one for other requests that do not block, and one for each wait. */
final class Node {
    private static final int MAX_IDLE = 8;
    /** An idle connection that does not answer within this time is replaced. */
    private static final long MAX_IDLE_CHECK = 500 * Clock.MILLISECOND;

    final Dialer dialer;
    private final Settings settings;
    private final ClusterGuard guard;
    private final Set<Connection> connections = new HashSet<>();
    /** Those of the connections that carry renewals or their copies. */
    private final Set<Connection> renewing = new HashSet<>();
    private final Deque<Connection> idle = new ArrayDeque<>();
    private volatile Connection shared;
    private Connection renewals;
    private boolean closed;

    Node(Servers.Address address, Settings settings, ClusterGuard guard) {
        dialer = new Dialer(address, settings, node -> guard.admit(address, node));
        this.settings = settings;
        this.guard = guard;
    }

    /** Usually takes no lock of this node, because renewals would queue for it behind every caller. */
    Connection shared() throws CallFailure {
        Connection connection = shared;
        return connection != null && isUsable(connection) ? connection : replaceShared();
    }

    private synchronized Connection replaceShared() throws CallFailure {
        if (shared == null || !isUsable(shared)) {
            shared = open();
        }
        return shared;
    }

    /** Like {@link Connection#callUnless}. If the node accepts no connection for renewals, the shared one is used. */
    Reply renew(CompletableFuture<?> abandon, Supplier<List<String>> command, long timeout) throws CallFailure, InterruptedException {
        long deadline = settings.clock().now() + timeout;
        Connection connection = renewals();
        try {
            return connection.callUnless(abandon, command, timeout);
        } catch (CallFailure failure) {
            // After a timeout, the time is better spent at another node.
            long timeLeft = deadline - settings.clock().now();
            if (connection.admitted().isPresent() || timeLeft <= 0) {
                throw failure;
            }
            return shared().callUnless(abandon, command, timeLeft);
        }
    }

    /** Like {@link Connection#callUnless}. If the call succeeds, later renewals use its connection. */
    Reply renewOnNewConnection(CompletableFuture<?> abandon, Supplier<List<String>> command, long timeout)
        throws CallFailure, InterruptedException {
        Connection connection = openForRenewals();
        try {
            Reply reply = connection.callUnless(abandon, command, timeout);
            if (reply != null) {
                replaceRenewals(connection);
            }
            return reply;
        } catch (CallFailure | InterruptedException error) {
            connection.retire();
            throw error;
        }
    }

    private synchronized void replaceRenewals(Connection connection) {
        if (renewals != null) {
            renewals.retire();
        }
        renewals = connection;
    }

    private synchronized Connection renewals() throws CallFailure {
        if (renewals == null || !isUsable(renewals)) {
            renewals = openForRenewals();
        }
        return renewals;
    }

    /** Sends a command over a connection that no other request uses meanwhile. */
    Reply callAlone(Supplier<List<String>> command, long timeout) throws CallFailure, InterruptedException {
        Connection connection = borrow(Math.min(timeout / 4, MAX_IDLE_CHECK));
        try {
            Reply reply = connection.call(command, timeout);
            giveBack(connection);
            return reply;
        } catch (CallFailure | InterruptedException error) {
            connection.close("its wait was abandoned");
            throw error;
        }
    }

    /** Checks an idle connection first, because a wait on one that was silently dropped would look like any other wait. */
    private Connection borrow(long checkTimeout) throws CallFailure, InterruptedException {
        Connection connection = takeIdle();
        if (connection == null) {
            return open();
        }
        try {
            connection.call(() -> Connection.PROBE, checkTimeout);
            return connection;
        } catch (CallFailure failure) {
            connection.retire();
            closeIdle();
            return open();
        } catch (InterruptedException error) {
            connection.retire();
            throw error;
        }
    }

    private synchronized Connection takeIdle() {
        idle.removeIf(connection -> !isUsable(connection));
        return idle.poll();
    }

    private synchronized void closeIdle() {
        idle.forEach(Connection::retire);
        idle.clear();
    }

    /** Takes back a borrowed connection whose request was answered. */
    private synchronized void giveBack(Connection connection) {
        if (idle.size() < MAX_IDLE) {
            idle.push(connection);
        } else {
            connection.close("it is idle");
        }
    }

    /** Keeps the connections for waits and renewals from looking idle, and closes those that the probe no longer covers. */
    synchronized void maintain() {
        for (Connection connection : connections) {
            if (connection.isSuperseded()) {
                connection.close("the client has moved to another address of this host");
            } else if (connection != shared && !idle.contains(connection)) {
                connection.keepAlive();
            }
        }
    }

    /** Makes room for the shared connection at a node that is at its connection limit. */
    synchronized void closeOptional() {
        closeIdle();
        if (renewals != null) {
            renewals.retire();
        }
    }

    /** Fails all requests at this node, so that they are retried elsewhere. */
    synchronized void disconnect(String reason) {
        connections.forEach(connection -> connection.close(reason));
    }

    /** Like {@link #disconnect}, but spares renewals. They have their own timeouts, and may still get through a lossy link. */
    synchronized void disconnectCallers(String reason) {
        connections.stream().filter(connection -> !renewing.contains(connection)).forEach(connection -> connection.close(reason));
    }

    synchronized void close() {
        closed = true;
        disconnect("the client is closed");
    }

    private boolean isUsable(Connection connection) {
        if (guard.hasLeft(connection)) {
            connection.close("the client has moved to another cluster");
        } else if (connection.isSuperseded()) {
            connection.retire();
        }
        return connection.isUsable();
    }

    private synchronized Connection openForRenewals() throws CallFailure {
        Connection connection = open();
        renewing.removeIf(Connection::isClosed);
        renewing.add(connection);
        return connection;
    }

    private synchronized Connection open() throws CallFailure {
        if (closed) {
            throw new CallFailure(CallFailure.Kind.CLOSED, "the client is closed", null);
        }
        connections.removeIf(Connection::isClosed);
        var connection = new Connection(dialer, settings.clock());
        connections.add(connection);
        return connection;
    }
}
