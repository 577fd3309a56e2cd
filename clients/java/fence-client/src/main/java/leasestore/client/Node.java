package leasestore.client;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.Set;

/** The connections to one node: a shared one for requests that do not block, and one for each wait. */
final class Node {
    private static final int MAX_IDLE = 8;

    private final Servers.Address address;
    private final Settings settings;
    private final Set<Connection> connections = new HashSet<>();
    private final Deque<Connection> idle = new ArrayDeque<>();
    private Connection shared;
    private boolean closed;

    Node(Servers.Address address, Settings settings) {
        this.address = address;
        this.settings = settings;
    }

    synchronized Connection shared() throws CallFailure {
        if (shared == null || !shared.isUsable()) {
            shared = open();
        }
        return shared;
    }

    synchronized Connection borrow() throws CallFailure {
        idle.removeIf(Connection::isClosed);
        return idle.isEmpty() ? open() : idle.pop();
    }

    /** Takes back a borrowed connection whose request was answered. */
    synchronized void giveBack(Connection connection) {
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

    private Connection open() throws CallFailure {
        if (closed) {
            throw new CallFailure(CallFailure.Kind.REFUSED, "the client is closed", null);
        }
        connections.removeIf(Connection::isClosed);
        var connection = new Connection(address, settings);
        connections.add(connection);
        return connection;
    }
}
