package leasestore.spring;

import java.lang.ref.ReferenceQueue;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** The objects that Hibernate has loaded or inserted on any thread, with or without a lease. The application has built all others. */
final class LoadedEntities {
    private static final Set<Identity> LOADED = ConcurrentHashMap.newKeySet();
    private static final ReferenceQueue<Object> COLLECTED = new ReferenceQueue<>();

    private LoadedEntities() {}

    static void add(Object entity) {
        for (Object gone = COLLECTED.poll(); gone != null; gone = COLLECTED.poll()) {
            LOADED.remove(gone);
        }
        LOADED.add(new Identity(entity, COLLECTED));
    }

    static boolean contains(Object entity) {
        return LOADED.contains(new Identity(entity, null));
    }
}
