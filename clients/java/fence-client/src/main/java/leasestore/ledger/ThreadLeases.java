package leasestore.ledger;

import java.util.List;
import java.util.Optional;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import leasestore.client.FenceClient;
import leasestore.client.Lease;
import leasestore.client.LeaseHeldException;
import leasestore.client.LeaseLostException;
import leasestore.client.LeaseRequest;
import leasestore.client.StoreUnavailableException;
import leasestore.client.UnknownOutcomeException;

/** Acquires the leases of a ledger's calls, or reuses those that the thread holds. */
final class ThreadLeases {
    /**
     * One call's use of a lease. Closing it releases the lease if that call acquired it. {@code releaseNow} does not wait for nested
     * calls. The thread still finds the lease until it closes the use, so that late work cannot acquire it again.
     */
    record Use(Lease lease, Runnable release, Runnable releaseNow) implements AutoCloseable {
        static final Use UNFENCED = new Use(null, () -> {});

        Use(Lease lease, Runnable release) {
            this(lease, release, release);
        }

        @Override
        public void close() {
            release.run();
        }
    }

    /** Null in a ledger without a store. */
    private final FenceClient client;
    private final Transactions transactions;
    private final LeaseLoans loans = new LeaseLoans();

    ThreadLeases(FenceClient client, Transactions transactions) {
        this.client = client;
        this.transactions = transactions;
    }

    /** Returns whether the ledger or the framework holds this name for this thread. */
    boolean holds(String name) {
        return find(name).isPresent();
    }

    /** Returns nothing for a lease that the application has acquired itself. */
    Optional<HeldLease> holderOf(Lease lease) {
        return HeldLease.find(client, lease.name()).filter(held -> held.lease() == lease);
    }

    /** The tokens of another client's store must not reach this ledger's fences. */
    boolean hasClientOf(HeldLease held) {
        return held.client == client;
    }

    Use take(List<String> names, LeaseOptions options) {
        if (client == null) {
            throw new IllegalStateException("this ledger has no lease client, so it cannot acquire " + names + "; use grant or withoutLease");
        }
        LeaseRequest request = request(names, options).waitUpTo(options.maxWait());
        return reuse(names).orElseGet(() -> {
            transactions.beforeWait();
            Lease lease = request.acquire();
            return hold(new Use(lease, lease::close));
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
            return reuse(names).orElseGet(() -> hold(acquire.apply(names)));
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
            Lease outer = find(name).orElse(null);
            if (outer != null && outer.names().containsAll(names)) {
                return Optional.of(new Use(outer, () -> {}));
            } else if (outer != null) {
                throw new IllegalStateException("this thread already holds " + name + ", so it would wait for itself; take " + names + " at once");
            }
        }
        return Optional.empty();
    }

    private Optional<Lease> find(String name) {
        Optional<HeldLease> found = HeldLease.find(client, name);
        found.ifPresent(held -> held.checkReuse(IllegalStateException::new));
        return found.map(HeldLease::lease);
    }

    private Use hold(Use acquired) {
        var held = new HeldLease(client, acquired.lease(), acquired::close);
        held.open();
        return new Use(acquired.lease(), held::close, acquired::close);
    }
}
