package leasestore.spring.ledger;

import java.util.List;
import java.util.Objects;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.metamodel.mapping.AttributeMapping;
import org.hibernate.metamodel.mapping.BasicValuedModelPart;
import org.hibernate.metamodel.mapping.EmbeddableValuedModelPart;
import org.hibernate.metamodel.mapping.EntityAssociationMapping;
import org.hibernate.metamodel.mapping.ForeignKeyDescriptor;
import org.hibernate.metamodel.mapping.ManagedMappingType;
import org.hibernate.metamodel.mapping.PluralAttributeMapping;

/** An attribute that is stored in its entity's row. The parent is the enclosing embedded attribute, or null. */
record EntityField(EntityField parent, AttributeMapping attribute) {
    static List<EntityField> of(ManagedMappingType entity) {
        return within(null, entity).toList();
    }

    /** Returns its HQL expression, for the entity {@code e}. */
    String expression() {
        String path = (parent == null ? "e" : parent.expression()) + "." + attribute.getAttributeName();
        return attribute instanceof EntityAssociationMapping association
            ? path + "." + association.getAssociatedEntityMappingType().getEntityPersister().getIdentifierPropertyName()
            : path;
    }

    /** Returns the entity's own attribute that is or contains this one. */
    AttributeMapping root() {
        return parent == null ? attribute : parent.root();
    }

    /** Returns what {@link #expression} would select if the row matched the entity. */
    Object get(Object entity, SessionImplementor session) {
        Object value = attribute.getValue(container(entity, session));
        return value != null && attribute instanceof EntityAssociationMapping ? session.getFactory().getPersistenceUnitUtil().getIdentifier(value) : value;
    }

    void set(Object entity, Object selected, SessionImplementor session) {
        Object value = selected != null && attribute instanceof EntityAssociationMapping association
            ? session.getReference(association.getAssociatedEntityMappingType().getEntityName(), selected)
            : selected;
        attribute.setValue(container(entity, session), value);
    }

    /** Compares the columns, because a converted or embedded class may have no {@code equals}. */
    boolean isSame(Object one, Object other, SessionImplementor session) {
        if (one == null || other == null || attribute instanceof EntityAssociationMapping) {
            return Objects.equals(one, other);
        }
        return attribute.areEqual(one, other, session) || Objects.deepEquals(attribute.disassemble(one, session), attribute.disassemble(other, session));
    }

    private Object container(Object entity, SessionImplementor session) {
        return parent == null ? entity : parent.get(entity, session);
    }

    /** An embedded value may be immutable, so it is replaced whole, unless that would also replace a collection. */
    private static Stream<EntityField> within(EntityField parent, ManagedMappingType type) {
        return attributes(type).flatMap(attribute -> {
            var field = new EntityField(parent, attribute);
            if (attribute instanceof EmbeddableValuedModelPart embedded && hasCollection(attribute)) {
                return within(field, embedded.getEmbeddableTypeDescriptor());
            }
            return isInRow(attribute) ? Stream.of(field) : Stream.empty();
        });
    }

    private static boolean isInRow(AttributeMapping attribute) {
        if (attribute instanceof EntityAssociationMapping association) {
            return association.getSideNature() == ForeignKeyDescriptor.Nature.KEY && association.isReferenceToPrimaryKey()
                && association.getAssociatedEntityMappingType().getIdentifierMapping() instanceof BasicValuedModelPart
                && association.isFkOptimizationAllowed() && attribute.getAttributeMetadata().isUpdatable();
        }
        return attribute instanceof EmbeddableValuedModelPart
            || attribute instanceof BasicValuedModelPart basic && !basic.getJdbcMapping().getJdbcType().isLob();
    }

    private static boolean hasCollection(AttributeMapping attribute) {
        return attribute instanceof PluralAttributeMapping || attribute instanceof EmbeddableValuedModelPart embedded
            && attributes(embedded.getEmbeddableTypeDescriptor()).anyMatch(EntityField::hasCollection);
    }

    /** Omits the attributes that Hibernate adds for its own use, which have no Java member. */
    private static Stream<AttributeMapping> attributes(ManagedMappingType type) {
        return IntStream.range(0, type.getNumberOfAttributeMappings()).mapToObj(type::getAttributeMapping)
            .filter(attribute -> attribute.getPropertyAccess().getGetter().getMember() != null);
    }
}
