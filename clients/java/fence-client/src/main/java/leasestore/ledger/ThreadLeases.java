package leasestore.ledger;

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import leasestore.client.FenceClient;
import leasestore.client.Lease;
import leasestore.client.LeaseRequest;

/** The leases that a ledger holds for each thread. Leases are not reentrant, so a nested call must reuse one. */
final class ThreadLeases {
    /** One call's use of a lease. Closing it releases the lease if that call acquired it. */
    record Use(Lease lease, Runnable release) implements AutoCloseable {
        @Override
        public void close() {
            release.run();
        }
    }

    private final FenceClient client;
    private final Transactions transactions;
    private final ThreadLocal<Map<String, Lease>> held = ThreadLocal.withInitial(HashMap::new);

    ThreadLeases(FenceClient client, Transactions transactions) {
        this.client = Objects.requireNonNull(client, "client");
        this.transactions = Objects.requireNonNull(transactions, "transactions");
    }

    /** Returns whether the ledger or the framework holds this name for this thread. */
    boolean holds(String name) {
        return held.get().containsKey(name) || transactions.heldLease(name).isPresent();
    }

    /** A null TTL is the client's default. */
    Use take(List<String> names, Duration ttl, Duration wait) {
        LeaseRequest request = client.leases(names).waitUpTo(wait).scoped();
        Map<String, Lease> leases = held.get();
        for (String name : names) {
            Lease outer = transactions.heldLease(name).orElse(leases.get(name));
            if (outer != null && outer.names().containsAll(names)) {
                return new Use(outer, () -> {});
            } else if (outer != null) {
                throw new IllegalStateException("this thread already holds " + name + ", so it would wait for itself; take " + names + " at once");
            }
        }
        transactions.beforeWait();
        Lease lease = (ttl == null ? request : request.ttl(ttl)).acquire();
        lease.names().forEach(name -> leases.put(name, lease));
        return new Use(lease, () -> {
            lease.names().forEach(leases::remove);
            lease.close();
        });
    }
}
