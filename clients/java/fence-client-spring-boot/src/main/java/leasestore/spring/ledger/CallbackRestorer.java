package leasestore.spring.ledger;

import java.util.LinkedHashSet;
import java.util.List;
import java.util.function.Supplier;
import org.flywaydb.core.Flyway;
import org.flywaydb.core.api.callback.Callback;
import org.flywaydb.core.api.configuration.ClassicConfiguration;
import org.springframework.beans.factory.config.BeanPostProcessor;

/** Restores the ledger's callback in Spring Boot's Flyway. A class in {@code db.callback}, or a customizer, replaces all callback beans. */
record CallbackRestorer(Supplier<Callback> callback) implements BeanPostProcessor {
    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (name.equals("flyway") && bean instanceof Flyway flyway && flyway.getConfiguration() instanceof ClassicConfiguration configuration) {
            var callbacks = new LinkedHashSet<>(List.of(configuration.getCallbacks()));
            if (callbacks.add(callback.get())) {
                configuration.setCallbacks(callbacks.toArray(Callback[]::new));
            }
        }
        return bean;
    }
}
