package leasestore.ledger;

import java.sql.Connection;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import leasestore.client.Lease;

/** The names that this thread's uncommitted transactions have fenced. A call outside such a transaction would wait for its own thread. */
final class OpenFences {
    private final ThreadLocal<Map<String, Connection>> byName = ThreadLocal.withInitial(HashMap::new);
    private final ThreadLocal<Map<Connection, Map<String, Lease>>> playersByConnection = ThreadLocal.withInitial(IdentityHashMap::new);

    /** Returns the action that ends the record. The lease may be null. */
    Runnable add(Lease lease, Connection connection) {
        Map<String, Connection> open = byName.get();
        List<String> names = lease == null ? List.of() : lease.names();
        names.forEach(name -> open.putIfAbsent(name, connection));
        Map<Connection, Map<String, Lease>> players = playersByConnection.get();
        players.putIfAbsent(connection, new HashMap<>());
        return () -> {
            names.forEach(name -> open.remove(name, connection));
            players.remove(connection);
        };
    }

    boolean has(String name) {
        return byName.get().containsKey(name);
    }

    /** Returns the players that a transaction has locked, each with its lease or null. Changes last only if the transaction was added. */
    Map<String, Lease> lockedPlayers(Connection connection) {
        return playersByConnection.get().getOrDefault(connection, new HashMap<>());
    }

    /** {@code current} is the connection of the transaction that the call joins, or null. */
    void checkPlayer(String player, Connection current) {
        Connection fenced = byName.get().get(Arguments.playerLease(player));
        if (fenced != null && fenced != current) {
            throw new IllegalStateException("this thread has suspended a transaction that locks player " + player
                + ", so the call would wait for itself; call the ledger in that transaction, without REQUIRES_NEW or NOT_SUPPORTED");
        }
    }
}
