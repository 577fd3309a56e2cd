package leasestore.client;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.function.Supplier;

/** The connections to one node: a shared one for requests that do not block, and one for each wait. */
final class Node {
    private static final int MAX_IDLE = 8;

    private final Servers.Address address;
    private final Settings settings;
    private final ClusterGuard guard;
    private final Set<Connection> connections = new HashSet<>();
    private final Deque<Connection> idle = new ArrayDeque<>();
    private Connection shared;
    private boolean closed;

    Node(Servers.Address address, Settings settings, ClusterGuard guard) {
        this.address = address;
        this.settings = settings;
        this.guard = guard;
    }

    synchronized Connection shared() throws CallFailure {
        if (shared == null || !isUsable(shared)) {
            shared = open();
        }
        return shared;
    }

    /** Sends a command over a connection that no other request uses meanwhile. */
    Reply callAlone(Supplier<List<String>> command, long timeout) throws CallFailure, InterruptedException {
        Connection connection = borrow();
        try {
            Reply reply = connection.call(command, timeout);
            giveBack(connection);
            return reply;
        } catch (CallFailure | InterruptedException error) {
            connection.close("its wait was abandoned");
            throw error;
        }
    }

    private synchronized Connection borrow() throws CallFailure {
        idle.removeIf(connection -> !isUsable(connection));
        return idle.isEmpty() ? open() : idle.pop();
    }

    /** Takes back a borrowed connection whose request was answered. */
    private synchronized void giveBack(Connection connection) {
        if (idle.size() < MAX_IDLE) {
            idle.push(connection);
        } else {
            connection.close("it is idle");
        }
    }

    /** Fails all requests at this node, so that they are retried elsewhere. */
    synchronized void disconnect(String reason) {
        connections.forEach(connection -> connection.close(reason));
    }

    synchronized void close() {
        closed = true;
        disconnect("the client is closed");
    }

    private boolean isUsable(Connection connection) {
        if (guard.hasLeft(connection)) {
            connection.close("the client has moved to another cluster");
        }
        return connection.isUsable();
    }

    private Connection open() throws CallFailure {
        if (closed) {
            throw new CallFailure(CallFailure.Kind.REFUSED, "the client is closed", null);
        }
        connections.removeIf(Connection::isClosed);
        var connection = new Connection(address, settings, node -> guard.admit(address, node));
        connections.add(connection);
        return connection;
    }
}
