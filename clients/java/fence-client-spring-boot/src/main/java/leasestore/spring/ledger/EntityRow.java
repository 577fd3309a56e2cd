package leasestore.spring.ledger;

import jakarta.persistence.EntityManager;
import jakarta.persistence.FlushModeType;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import org.hibernate.Hibernate;
import org.hibernate.engine.spi.EntityEntry;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.persister.entity.EntityPersister;

/**
 * The current row of a loaded entity. JPA's {@code refresh} cannot serve here: it runs a query for each entity, replaces
 * the entity's collections, and accepts any version.
 */
record EntityRow(SessionImplementor session, Object entity, Map<EntityField, Object> values) {
    private static final int ENTITIES_PER_QUERY = 500;

    /** Returns the rows by entity, and changes no entity. A deleted row is missing. */
    static Map<Object, EntityRow> read(SessionImplementor session, Map<EntityPersister, List<Object>> entitiesByType) {
        var rows = new IdentityHashMap<Object, EntityRow>();
        entitiesByType.forEach((type, entities) -> {
            List<EntityField> fields = EntityField.of(type);
            String columns = fields.stream().map(field -> ", " + field.expression()).collect(Collectors.joining());
            for (Object[] selected : select(session, "select e" + columns + " from " + type.getEntityName() + " e where e in :entities", entities)) {
                var row = new EntityRow(session, Hibernate.unproxy(selected[0]), new HashMap<>());
                for (int i = 0; i < fields.size(); i++) {
                    row.values.put(fields.get(i), selected[i + 1]);
                }
                rows.put(row.entity, row);
            }
        });
        return rows;
    }

    /** Null if the entity has no {@code @Version}. */
    Object version() {
        EntityPersister type = entry().getPersister();
        return type.isVersioned() ? values.get(new EntityField(null, type.getVersionMapping().getVersionAttribute())) : null;
    }

    boolean hasEntitysVersion() {
        return version() == null || entry().getPersister().getVersionJavaType().areEqual(version(), entry().getVersion());
    }

    /** Returns the loaded fields in which the entity differs from the row. */
    List<EntityField> changes() {
        return values.keySet().stream()
            .filter(field -> Hibernate.isPropertyInitialized(entity, field.root().getAttributeName()))
            .filter(field -> !field.isSame(values.get(field), field.get(entity, session), session))
            .toList();
    }

    boolean differsInUpdatableField(EntityRow other) {
        return values.keySet().stream().anyMatch(field ->
            field.attribute().getAttributeMetadata().isUpdatable() && !field.isSame(values.get(field), other.values.get(field), session));
    }

    /** Also updates Hibernate's snapshot, so that the entity does not become dirty. A read-only entity has none. */
    void copyToEntity() {
        EntityEntry entry = entry();
        Object[] snapshot = entry.getLoadedState();
        for (EntityField field : changes()) {
            field.set(entity, values.get(field), session);
            if (snapshot != null) {
                int position = field.root().getStateArrayPosition();
                snapshot[position] = entry.getPersister().getPropertyTypes()[position].deepCopy(field.root().getValue(entity), session.getFactory());
            }
        }
        if (!hasEntitysVersion()) {
            entry.postUpdate(entity, snapshot, version());
        }
    }

    private EntityEntry entry() {
        return session.getPersistenceContextInternal().getEntry(entity);
    }

    private static List<Object[]> select(EntityManager session, String hql, List<Object> entities) {
        var rows = new ArrayList<Object[]>();
        for (int start = 0; start < entities.size(); start += ENTITIES_PER_QUERY) {
            List<Object> part = entities.subList(start, Math.min(start + ENTITIES_PER_QUERY, entities.size()));
            rows.addAll(session.createQuery(hql, Object[].class).setParameter("entities", part).setFlushMode(FlushModeType.COMMIT).getResultList());
        }
        return rows;
    }
}
