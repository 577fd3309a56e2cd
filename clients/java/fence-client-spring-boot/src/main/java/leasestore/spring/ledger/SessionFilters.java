package leasestore.spring.ledger;

import jakarta.persistence.EntityManager;
import java.util.Collection;
import org.hibernate.Filter;
import org.hibernate.binder.internal.TenantIdBinder;
import org.hibernate.engine.spi.LoadQueryInfluencers;
import org.hibernate.engine.spi.SessionImplementor;
import org.hibernate.internal.FilterImpl;

/** Hibernate's filters belong to one session, and applications use them to hide other tenants' rows. */
final class SessionFilters {
    private SessionFilters() {}

    /** The target keeps its tenant, and any parameter that it has already set. */
    static void copy(EntityManager source, EntityManager target) {
        if (source.getDelegate() instanceof SessionImplementor from && target.getDelegate() instanceof SessionImplementor to) {
            copy(from.getLoadQueryInfluencers(), to.getLoadQueryInfluencers());
        }
    }

    private static void copy(LoadQueryInfluencers source, LoadQueryInfluencers target) {
        for (String name : source.getEnabledFilterNames()) {
            if (!name.equals(TenantIdBinder.FILTER_NAME)) {
                Filter filter = target.getEnabledFilterNames().contains(name) ? target.getEnabledFilter(name) : target.enableFilter(name);
                copyParameters((FilterImpl) source.getEnabledFilter(name), (FilterImpl) filter);
            }
        }
    }

    /** Hibernate 6 has no public getter for a filter's parameters. */
    private static void copyParameters(FilterImpl source, FilterImpl target) {
        source.getParameters().forEach((name, value) -> {
            if (target.getParameters().containsKey(name)) {
                return;
            }
            if (value instanceof Collection<?> values) {
                target.setParameterList(name, values);
            } else {
                target.setParameter(name, value);
            }
        });
    }
}
