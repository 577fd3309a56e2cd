package leasestore.spring.ledger;

import java.util.IdentityHashMap;
import java.util.Objects;
import org.hibernate.bytecode.enhance.spi.LazyPropertyInitializer;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.metamodel.mapping.AttributeMapping;
import org.hibernate.metamodel.mapping.BasicValuedModelPart;
import org.hibernate.metamodel.mapping.EmbeddableValuedModelPart;

/** Hibernate takes a converted value without {@code equals} for changed as soon as it is read. This compares its column instead. */
final class UnsavedChanges {
    private UnsavedChanges() {}

    static boolean existIn(SessionImplementor session) {
        if (!session.isDirty()) {
            return false;
        }
        var originals = new IdentityHashMap<Object[], Object[]>();
        try {
            for (var managed : session.getPersistenceContextInternal().reentrantSafeEntityEntries()) {
                Object[] snapshot = managed.getValue().getLoadedState();
                if (snapshot != null) {
                    originals.put(snapshot, snapshot.clone());
                    shareUnchangedValues(session, managed.getKey(), managed.getValue());
                }
            }
            return session.isDirty();
        } finally {
            originals.forEach((snapshot, original) -> System.arraycopy(original, 0, snapshot, 0, original.length));
        }
    }

    /** Puts each value whose columns are unchanged into the entity's snapshot, so that the two are identical. */
    private static void shareUnchangedValues(SessionImplementor session, Object entity, EntityEntry entry) {
        Object[] snapshot = entry.getLoadedState();
        Object[] values = entry.getPersister().getValues(entity);
        for (int i = 0; i < snapshot.length; i++) {
            AttributeMapping attribute = entry.getPersister().getAttributeMapping(i);
            boolean hasColumns = attribute instanceof BasicValuedModelPart || attribute instanceof EmbeddableValuedModelPart;
            if (hasColumns && snapshot[i] != values[i] && snapshot[i] != LazyPropertyInitializer.UNFETCHED_PROPERTY
                && Objects.deepEquals(attribute.disassemble(snapshot[i], session), attribute.disassemble(values[i], session))) {
                snapshot[i] = values[i];
            }
        }
    }
}
