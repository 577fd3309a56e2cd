package leasestore.ledger;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Function;
import leasestore.client.FenceClient;
import leasestore.client.Lease;
import leasestore.client.LeaseHeldException;
import leasestore.client.LeaseLostException;
import leasestore.client.LeaseRequest;
import leasestore.client.StoreUnavailableException;
import leasestore.client.UnknownOutcomeException;

/** The leases that a ledger holds for each thread. Leases are not reentrant, so a nested call must reuse one. */
final class ThreadLeases {
    /** One call's use of a lease. Closing it releases the lease if that call acquired it. */
    record Use(Lease lease, Runnable release) implements AutoCloseable {
        static final Use UNFENCED = new Use(null, () -> {});

        @Override
        public void close() {
            release.run();
        }
    }

    /** Null in a ledger without a store. */
    private final FenceClient client;
    private final Transactions transactions;
    /** Another thread can release a {@link PendingLease}. */
    private final ThreadLocal<Map<String, Lease>> held = ThreadLocal.withInitial(ConcurrentHashMap::new);
    private final LeaseLoans loans = new LeaseLoans();

    ThreadLeases(FenceClient client, Transactions transactions) {
        this.client = client;
        this.transactions = transactions;
    }

    /** Returns whether the ledger or the framework holds this name for this thread. */
    boolean holds(String name) {
        return name != null && held.get().containsKey(name) || transactions.heldLease(name).isPresent();
    }

    Use take(List<String> names, LeaseOptions options) {
        if (client == null) {
            throw new IllegalStateException("this ledger has no lease client, so it cannot acquire " + names + "; use grant or withoutLease");
        }
        LeaseRequest request = request(names, options).waitUpTo(options.maxWait());
        return reuse(names).orElseGet(() -> {
            transactions.beforeWait();
            return hold(request.acquire(), Lease::close);
        });
    }

    /** Like {@link #take}, for a call that needs a connection next. */
    PendingLease<Use> pending(List<String> names, LeaseOptions options) {
        return new PendingLease<>(options.maxWait(), wait -> take(names, options.waiting(wait)), Use::close);
    }

    /** Like {@link #takeForAutocommit}, for a grant or spend that needs a connection next. */
    PendingLease<Use> pendingForPlayer(String player, LeaseOptions options) {
        return new PendingLease<>(options.maxWait(), wait -> takeForAutocommit(player, options.waiting(wait), () -> {}, () -> false), Use::close);
    }

    /** Takes the player's lease, unless the grant is to be unfenced. It calls {@code onContention} before it waits for a holder. */
    Use takeForAutocommit(String player, LeaseOptions options, Runnable onContention, BooleanSupplier lacksConnection) {
        return takeForPlayer(player, options,
            names -> loans.forAutocommit(player, options, onContention, lacksConnection, rest -> acquireForGrant(names, rest, onContention)));
    }

    /** The same for a caller that holds a connection. */
    Use takeForTransaction(String player, LeaseOptions options) {
        return takeForPlayer(player, options,
            names -> PoolStalls.awaitLease(() -> loans.forTransaction(player, options, rest -> acquireForGrant(names, rest, () -> {}))));
    }

    private Use takeForPlayer(String player, LeaseOptions options, Function<List<String>, Use> acquire) {
        if (client == null) {
            return Use.UNFENCED;
        }
        List<String> names = List.of(Arguments.playerLease(player));
        try {
            return reuse(names).orElseGet(() -> {
                Use use = acquire.apply(names);
                return hold(use.lease(), lease -> use.close());
            });
        } catch (StoreUnavailableException | UnknownOutcomeException outage) {
            if (options.whenUnavailable() == WhenStoreUnavailable.FAIL) {
                throw outage;
            }
            return Use.UNFENCED;
        }
    }

    private Lease acquireForGrant(List<String> names, LeaseOptions options, Runnable onContention) {
        LeaseRequest request = request(names, options).failFast();
        try {
            return request.acquire();
        } catch (LeaseHeldException | LeaseLostException notAcquired) {
            onContention.run();
            return request.waitUpTo(options.maxWait()).acquire();
        }
    }

    private LeaseRequest request(List<String> names, LeaseOptions options) {
        LeaseRequest request = client.leases(names).scoped();
        if (options.maxHold() != null) {
            request = request.maxHold(options.maxHold());
        }
        return options.ttl() == null ? request : request.ttl(options.ttl());
    }

    private Optional<Use> reuse(List<String> names) {
        for (String name : names) {
            Lease outer = transactions.heldLease(name).orElse(held.get().get(name));
            if (outer != null && outer.names().containsAll(names)) {
                return Optional.of(new Use(outer, () -> {}));
            } else if (outer != null) {
                throw new IllegalStateException("this thread already holds " + name + ", so it would wait for itself; take " + names + " at once");
            }
        }
        return Optional.empty();
    }

    private Use hold(Lease lease, Consumer<Lease> release) {
        Map<String, Lease> leases = held.get();
        List<String> names = lease.names();
        transactions.acquired(lease);
        names.forEach(name -> leases.put(name, lease));
        return new Use(lease, () -> {
            names.forEach(leases::remove);
            release.accept(lease);
        });
    }
}
