package leasestore.ledger;

import java.time.Duration;

/** How a ledger acquires leases, and how long it keeps them. A null TTL is the client's default, and a null maximum hold is unlimited. */
record LeaseOptions(Duration ttl, Duration maxWait, WhenStoreUnavailable whenUnavailable, Duration maxHold, boolean allowsEarlierReads,
                    Duration transactionTimeout) {
    static final LeaseOptions DEFAULT = new LeaseOptions(null, Duration.ofSeconds(30), WhenStoreUnavailable.FAIL, null, false, TimeLimit.DEFAULT);

    /** Ends the wait at the timeout of the thread's transaction. */
    LeaseOptions within(Transactions transactions) {
        return transactions.timeLeft().map(this::waitingAtMost).orElse(this);
    }

    LeaseOptions waitingAtMost(Duration limit) {
        return limit.compareTo(maxWait) < 0 ? waiting(limit) : this;
    }

    LeaseOptions waiting(Duration wait) {
        return new LeaseOptions(ttl, wait, whenUnavailable, maxHold, allowsEarlierReads, transactionTimeout);
    }

    LeaseOptions holdingAtMost(Duration limit) {
        return new LeaseOptions(ttl, maxWait, whenUnavailable, limit, allowsEarlierReads, transactionTimeout);
    }

    LeaseOptions withTtl(Duration time) {
        return new LeaseOptions(time, maxWait, whenUnavailable, maxHold, allowsEarlierReads, transactionTimeout);
    }

    LeaseOptions withOutageAction(WhenStoreUnavailable action) {
        return new LeaseOptions(ttl, maxWait, action, maxHold, allowsEarlierReads, transactionTimeout);
    }

    LeaseOptions allowingEarlierReads() {
        return new LeaseOptions(ttl, maxWait, whenUnavailable, maxHold, true, transactionTimeout);
    }

    LeaseOptions withTransactionTimeout(Duration timeout) {
        return new LeaseOptions(ttl, maxWait, whenUnavailable, maxHold, allowsEarlierReads, timeout);
    }
}
