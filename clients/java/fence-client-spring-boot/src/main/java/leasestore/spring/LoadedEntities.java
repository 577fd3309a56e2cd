package leasestore.spring;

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
    private static final int MIN_SWEEP_SIZE = 1_024;
    private static final ClassValue<LoadedEntities> BY_CLASS = new ClassValue<>() {
        @Override
        protected LoadedEntities computeValue(Class<?> type) {
            return new LoadedEntities();
        }
    };

    private final List<WeakReference<Object>> listed = new ArrayList<>();
    private final Set<Identity> hashed = new HashSet<>();
    private int sweepSize = MIN_SWEEP_SIZE;

    static LoadedEntities of(Class<?> type) {
        return BY_CLASS.get(type);
    }

    synchronized void add(Object entity) {
        if (size() >= sweepSize) {
            listed.removeIf(reference -> reference.refersTo(null));
            hashed.removeIf(reference -> reference.refersTo(null));
            sweepSize = Math.max(MIN_SWEEP_SIZE, 2 * size());
        }
        listed.add(new WeakReference<>(entity));
    }

    synchronized boolean contains(Object entity) {
        listed.stream().map(WeakReference::get).filter(Objects::nonNull).forEach(loaded -> hashed.add(new Identity(loaded, null)));
        listed.clear();
        return hashed.contains(new Identity(entity, null));
    }

    /** Includes the objects that were collected since the last sweep. */
    synchronized int size() {
        return listed.size() + hashed.size();
    }
}
