package leasestore.spring;

import java.lang.ref.ReferenceQueue;
import java.lang.ref.WeakReference;

/** A weak key for an entity. Two copies of a row can be equal, and a job can read more entities than fit in memory. */
final class Identity extends WeakReference<Object> {
    private final int hash;

    Identity(Object entity, ReferenceQueue<Object> queue) {
        super(entity, queue);
        hash = System.identityHashCode(entity);
    }

    @Override
    public int hashCode() {
        return hash;
    }

    @Override
    public boolean equals(Object other) {
        return other == this || other instanceof Identity identity && get() != null && identity.refersTo(get());
    }
}
