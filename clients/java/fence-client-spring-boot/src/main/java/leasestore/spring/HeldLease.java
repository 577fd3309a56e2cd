package leasestore.spring;

import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Predicate;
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
    private final Set<Object> begunAfterRelease = Collections.newSetFromMap(new WeakHashMap<>());
    private final Runnable afterRelease;
    private final AtomicInteger users = new AtomicInteger(1);

    HeldLease(Lease lease, Runnable afterRelease) {
        this.lease = lease;
        this.afterRelease = afterRelease;
    }

    static void transactionBegan(Object transaction) {
        for (HeldLease held : BY_THREAD.get().values()) {
            if (held.lease.isReleased()) {
                held.begunAfterRelease.add(transaction);
            }
        }
    }

    /** Throws if one of the selected leases of this thread has ended. */
    static void checkCommit(Predicate<HeldLease> selected) {
        for (HeldLease held : BY_THREAD.get().values()) {
            if (held.checksCommits && selected.test(held)) {
                held.lease.check();
            }
        }
    }

    /** A transaction that begins after an explicit release is not under the lease. */
    boolean covers(Object transaction) {
        return !begunAfterRelease.contains(transaction);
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
