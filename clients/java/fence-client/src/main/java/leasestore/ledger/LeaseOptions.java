package leasestore.ledger;

import java.time.Duration;

/** How a ledger acquires leases. A null TTL is the client's default, and a null maximum hold is unlimited. */
record LeaseOptions(Duration ttl, Duration maxWait, WhenStoreUnavailable whenUnavailable, Duration maxHold) {
    static final LeaseOptions DEFAULT = new LeaseOptions(null, Duration.ofSeconds(30), WhenStoreUnavailable.FAIL, null);

    /** Ends the wait at the timeout of the thread's transaction. */
    LeaseOptions within(Transactions transactions) {
        return transactions.timeLeft().map(this::waitingAtMost).orElse(this);
    }

    LeaseOptions waitingAtMost(Duration limit) {
        return limit.compareTo(maxWait) < 0 ? waiting(limit) : this;
    }

    LeaseOptions waiting(Duration wait) {
        return new LeaseOptions(ttl, wait, whenUnavailable, maxHold);
    }

    LeaseOptions holdingAtMost(Duration limit) {
        return new LeaseOptions(ttl, maxWait, whenUnavailable, limit);
    }
}
