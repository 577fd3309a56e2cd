package leasestore.spring;

import static java.util.stream.Collectors.toCollection;

import java.lang.ref.Cleaner;
import java.lang.ref.WeakReference;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Set;

/**
 * The objects of one class that Hibernate has loaded or inserted on any thread, with or without a lease. The application has built all
 * others. Hashing every load would double the cost of a large query, so loads are only listed until a merge needs them.
 */
final class LoadedEntities {
    /** A prime, so that queries of a round size do not sample the same row each time. */
    private static final int LOADS_PER_SAMPLE = 1_021;
    private static final Cleaner SAMPLES = Cleaner.create();
    private static final ClassValue<LoadedEntities> BY_CLASS = new ClassValue<>() {
        @Override
        protected LoadedEntities computeValue(Class<?> type) {
            return new LoadedEntities();
        }
    };

    /** Guarded by {@code this}, which every load takes. */
    private List<WeakReference<Object>> listed = new ArrayList<>();
    private long loads;
    /** Guards the fields below, so that loads wait neither for the hashing nor for a sweep. */
    private final Object lookups = new Object();
    private Set<Identity> hashed = new HashSet<>();
    /** An estimate of how many objects were collected since the last sweep. */
    private long collected;

    static LoadedEntities of(Class<?> type) {
        return BY_CLASS.get(type);
    }

    synchronized void add(Object entity) {
        listed.add(new WeakReference<>(entity));
        if (++loads % LOADS_PER_SAMPLE == 0) {
            SAMPLES.register(entity, this::sampleCollected);
        }
    }

    boolean contains(Object entity) {
        synchronized (lookups) {
            takeListed().stream().map(WeakReference::get).filter(Objects::nonNull).forEach(loaded -> hashed.add(new Identity(loaded, null)));
            return hashed.contains(new Identity(entity, null));
        }
    }

    /** Includes the objects that were collected since the last sweep. */
    int size() {
        synchronized (lookups) {
            synchronized (this) {
                return listed.size() + hashed.size();
            }
        }
    }

    /** Sweeps once half of the objects are gone, even if nothing is loaded again. It copies the rest, because collections do not shrink. */
    private void sampleCollected() {
        synchronized (lookups) {
            collected += LOADS_PER_SAMPLE;
            if (2 * collected >= size()) {
                collected = 0;
                hashed = hashed.stream().filter(reference -> !reference.refersTo(null)).collect(toCollection(HashSet::new));
                relist(takeListed().stream().filter(reference -> !reference.refersTo(null)).toList());
            }
        }
    }

    private synchronized List<WeakReference<Object>> takeListed() {
        List<WeakReference<Object>> taken = listed;
        listed = new ArrayList<>();
        return taken;
    }

    private synchronized void relist(List<WeakReference<Object>> references) {
        listed.addAll(references);
    }
}
