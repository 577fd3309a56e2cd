package leasestore.spring;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import leasestore.client.FenceClient;
import leasestore.client.Lease;

/** A lease, and the number of calls, transactions and unfinished results that need it. */
final class HeldLease {
    record Key(FenceClient client, String name) {}

    /** The leases of this thread's running methods, and those that are kept for its transactions. */
    static final ThreadLocal<Map<Key, HeldLease>> BY_THREAD = ThreadLocal.withInitial(HashMap::new);

    final Lease lease;
    /** False during {@link Leases#withoutCommitCheck}. Only the acquiring thread uses it. */
    boolean checksCommits = true;
    private final Runnable afterRelease;
    private final AtomicInteger users = new AtomicInteger(1);

    HeldLease(Lease lease, Runnable afterRelease) {
        this.lease = lease;
        this.afterRelease = afterRelease;
    }

    static void checkCommit() {
        for (HeldLease held : BY_THREAD.get().values()) {
            if (held.checksCommits) {
                held.lease.check();
            }
        }
    }

    void join() {
        users.incrementAndGet();
    }

    void leave() {
        if (users.decrementAndGet() == 0) {
            lease.close();
            afterRelease.run();
        }
    }
}
