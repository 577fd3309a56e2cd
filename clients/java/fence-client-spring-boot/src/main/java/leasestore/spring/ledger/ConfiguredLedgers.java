package leasestore.spring.ledger;

import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.function.Supplier;
import leasestore.ledger.Ledger;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.util.function.SingletonSupplier;

/** The ledgers that the application defines, injects or names. One that only takes leases may share its database with another one's ledger. */
final class ConfiguredLedgers {
    private static final String AUTO_CONFIGURED = "leaseStoreLedger";

    private final ConfigurableListableBeanFactory beans;
    private final LedgerProperties properties;
    /** Spring does not cache this search. */
    private final Supplier<List<String>> allNames;
    /** Queued tasks can still need a ledger after Spring has begun to destroy its beans. */
    private final Map<String, Ledger> found = new ConcurrentSkipListMap<>();

    ConfiguredLedgers(ConfigurableListableBeanFactory beans, LedgerProperties properties) {
        this.beans = beans;
        this.properties = properties;
        allNames = SingletonSupplier.of(() -> List.of(beans.getBeanNamesForType(Ledger.class, false, false)));
    }

    List<Ledger> get() {
        for (String name : allNames.get()) {
            if (!found.containsKey(name) && (!name.equals(AUTO_CONFIGURED) || beans.containsSingleton(name) || properties.namesLedger())) {
                found.put(name, beans.getBean(name, Ledger.class));
            }
        }
        return List.copyOf(found.values());
    }
}
