package leasestore.ledger;

import java.sql.Connection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import leasestore.client.Lease;

/** The names that this thread's uncommitted transactions have fenced. A call outside such a transaction would wait for its own thread. */
final class OpenFences {
    private final ThreadLocal<Map<String, Connection>> byName = ThreadLocal.withInitial(HashMap::new);

    /** Returns the action that ends the record. The lease may be null. */
    Runnable add(Lease lease, Connection connection) {
        Map<String, Connection> open = byName.get();
        List<String> names = lease == null ? List.of() : lease.names();
        names.forEach(name -> open.putIfAbsent(name, connection));
        return () -> names.forEach(name -> open.remove(name, connection));
    }

    /** {@code current} is the connection of the transaction that the call joins, or null. */
    void checkPlayer(String player, Connection current) {
        Connection fenced = byName.get().get(Ledger.playerLease(player));
        if (fenced != null && fenced != current) {
            throw new IllegalStateException("this thread has suspended a transaction that locks player " + player
                + ", so the call would wait for itself; call the ledger in that transaction, without REQUIRES_NEW or NOT_SUPPORTED");
        }
    }
}
