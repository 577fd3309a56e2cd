package leasestore.spring;

import java.util.Collections;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.stream.Stream;
import leasestore.client.FenceClient;
import leasestore.client.Lease;
import leasestore.ledger.HeldLease;

/** A lease that {@link WithLease} has acquired. Once it is lost, its thread's transactions cannot commit. */
final class MethodLease extends HeldLease {
    /** False during {@link Leases#withoutCommitCheck}. Only the acquiring thread uses it. */
    boolean checksCommits = true;
    /** These transactions are not under the lease. */
    private final Set<Object> begunAfterRelease = Collections.newSetFromMap(new WeakHashMap<>());

    MethodLease(FenceClient client, Lease lease, Runnable afterRelease) {
        super(client, lease, () -> {
            lease.close();
            afterRelease.run();
        });
    }

    /** Returns the leases of this thread's running methods, and those that are kept for its transactions. */
    static Stream<MethodLease> all() {
        return ofThread().stream().filter(MethodLease.class::isInstance).map(MethodLease.class::cast);
    }

    void transactionBegan(Object transaction) {
        if (lease().isReleased()) {
            begunAfterRelease.add(transaction);
        }
    }

    void checkCommit(Object transaction) {
        if (checksCommits && !begunAfterRelease.contains(transaction)) {
            lease().check();
        }
    }
}
