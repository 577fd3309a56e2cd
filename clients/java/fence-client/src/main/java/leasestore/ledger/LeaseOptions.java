package leasestore.ledger;

import java.time.Duration;

/** How a ledger acquires leases. A null TTL is the client's default, and a null maximum hold is unlimited. */
record LeaseOptions(Duration ttl, Duration maxWait, WhenStoreUnavailable whenUnavailable, Duration maxHold, boolean allowsEarlierReads) {
    static final LeaseOptions DEFAULT = new LeaseOptions(null, Duration.ofSeconds(30), WhenStoreUnavailable.FAIL, null, false);

    /** Ends the wait at the timeout of the thread's transaction. */
    LeaseOptions within(Transactions transactions) {
        return transactions.timeLeft().map(this::waitingAtMost).orElse(this);
    }

    LeaseOptions waitingAtMost(Duration limit) {
        return limit.compareTo(maxWait) < 0 ? waiting(limit) : this;
    }

    LeaseOptions waiting(Duration wait) {
        return new LeaseOptions(ttl, wait, whenUnavailable, maxHold, allowsEarlierReads);
    }

    LeaseOptions holdingAtMost(Duration limit) {
        return new LeaseOptions(ttl, maxWait, whenUnavailable, limit, allowsEarlierReads);
    }

    LeaseOptions withTtl(Duration time) {
        return new LeaseOptions(time, maxWait, whenUnavailable, maxHold, allowsEarlierReads);
    }

    LeaseOptions withOutageAction(WhenStoreUnavailable action) {
        return new LeaseOptions(ttl, maxWait, action, maxHold, allowsEarlierReads);
    }

    LeaseOptions allowingEarlierReads() {
        return new LeaseOptions(ttl, maxWait, whenUnavailable, maxHold, true);
    }
}
