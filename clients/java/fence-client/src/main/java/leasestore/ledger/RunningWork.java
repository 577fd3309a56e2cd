package leasestore.ledger;

import java.sql.Connection;
import java.util.Optional;
import java.util.function.Predicate;
import leasestore.client.Lease;

/** The work of a ledger transaction or checkout callback that this thread is running. The lease and the outer work may be null. */
record RunningWork(Transactions transactions, Connection connection, Lease lease, RunningWork outer) {
    private static final ThreadLocal<RunningWork> INNERMOST = new ThreadLocal<>();

    static RunningWork enter(Transactions transactions, Connection connection, Lease lease) {
        var work = new RunningWork(transactions, connection, lease, INNERMOST.get());
        INNERMOST.set(work);
        return work;
    }

    /** Returns the innermost work that matches. */
    static Optional<RunningWork> find(Predicate<RunningWork> condition) {
        for (RunningWork work = INNERMOST.get(); work != null; work = work.outer) {
            if (condition.test(work)) {
                return Optional.of(work);
            }
        }
        return Optional.empty();
    }

    void leave() {
        INNERMOST.set(outer);
    }
}
