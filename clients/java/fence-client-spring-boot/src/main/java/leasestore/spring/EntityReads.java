package leasestore.spring;

import java.lang.ref.ReferenceQueue;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import leasestore.client.Lease;
import leasestore.ledger.HeldLease;
import leasestore.ledger.Transactions.Check;

/** When a thread read each entity, and when it got each lease. Times are readings of {@link System#nanoTime}. Reads without a lease are not noted. */
final class EntityReads {
    static final String WAIVER = "set allowEarlierReads on @WithLease, or call ledger.allowEarlierReads()";
    private static final ThreadLocal<EntityReads> OF_THREAD = ThreadLocal.withInitial(EntityReads::new);

    private record Read(long time, boolean isInsert) {}

    private static final Read UNKNOWN = new Read(Long.MIN_VALUE, false);

    private final Map<Identity, Read> entities = new HashMap<>();
    private final ReferenceQueue<Object> collected = new ReferenceQueue<>();
    /** The leases that the application has acquired itself. Each counts from its first fence. */
    private final Map<Lease, Long> fencedAt = new HashMap<>();
    private final TreeMap<Long, Lease> watched = new TreeMap<>();
    private long mergeBeganAt;

    static long firstFence(Lease lease) {
        EntityReads reads = OF_THREAD.get();
        reads.forgetUnused();
        return reads.fencedAt.computeIfAbsent(lease, first -> System.nanoTime());
    }

    /** Until the result is closed, the thread may save only the entities that it has read since that time. */
    static Check watch(Lease lease, long since) {
        Map<Long, Lease> leases = OF_THREAD.get().watched;
        leases.put(since, lease);
        return () -> leases.remove(since);
    }

    static boolean isWatched(long since) {
        return OF_THREAD.get().watched.containsKey(since);
    }

    static void note(Object entity) {
        OF_THREAD.get().add(entity, false);
    }

    static void noteInsert(Object entity) {
        OF_THREAD.get().add(entity, true);
    }

    static void noteMerge() {
        OF_THREAD.get().mergeBeganAt = System.nanoTime();
    }

    /** Returns whether the thread's latest merge has read the entity itself, so that the application cannot have seen its values. */
    static boolean wasReadByMerge(Object entity) {
        EntityReads reads = OF_THREAD.get();
        return reads.find(entity).time >= reads.mergeBeganAt;
    }

    /** Returns whether the thread has created its row under the latest watched lease. */
    static boolean wasInserted(Object entity) {
        return OF_THREAD.get().find(entity).isInsert && missedLease(entity).isEmpty();
    }

    /** Returns the latest watched lease, unless the entity was read under it. */
    static Optional<Lease> missedLease(Object entity) {
        EntityReads reads = OF_THREAD.get();
        return Optional.ofNullable(reads.watched.lastEntry()).filter(latest -> reads.find(entity).time < latest.getKey()).map(Map.Entry::getValue);
    }

    private Read find(Object entity) {
        return entities.getOrDefault(new Identity(entity, null), UNKNOWN);
    }

    private void add(Object entity, boolean isInsert) {
        forgetUnused();
        if (!HeldLease.ofThread().isEmpty() || !fencedAt.isEmpty() || !watched.isEmpty()) {
            entities.put(new Identity(entity, collected), new Read(System.nanoTime(), isInsert));
        }
    }

    private void forgetUnused() {
        fencedAt.keySet().removeIf(Lease::isReleased);
        for (Object gone = collected.poll(); gone != null; gone = collected.poll()) {
            entities.remove(gone);
        }
    }
}
