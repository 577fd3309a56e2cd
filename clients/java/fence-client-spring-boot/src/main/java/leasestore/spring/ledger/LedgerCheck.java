package leasestore.spring.ledger;

import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import leasestore.ledger.Ledger;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.context.ApplicationListener;
import org.springframework.core.Ordered;

/**
 * Fails the startup if the wallet needs a guard, the pool is unsafe, or the application must choose whether calls share statements. It runs just
 * before the application is reported as ready, because migrations, runners and the listeners of {@code ApplicationReadyEvent} can all guard the wallet.
 */
final class LedgerCheck implements ApplicationListener<AvailabilityChangeEvent<ReadinessState>>, Ordered {
    private static final Logger LOG = LoggerFactory.getLogger(LedgerCheck.class);

    private final ConfigurableListableBeanFactory beans;
    private final LedgerProperties properties;
    private final AtomicBoolean hasRun = new AtomicBoolean();

    LedgerCheck(ConfigurableListableBeanFactory beans, LedgerProperties properties) {
        this.beans = beans;
        this.properties = properties;
    }

    @Override
    public void onApplicationEvent(AvailabilityChangeEvent<ReadinessState> event) {
        if (event.getState() != ReadinessState.ACCEPTING_TRAFFIC || hasRun.getAndSet(true)) {
            return;
        }
        for (String name : beans.getBeanNamesForType(Ledger.class, false, false)) {
            // An application that only takes leases may share its database with another one's ledger.
            if (beans.containsSingleton(name) || properties.namesLedger()) {
                problemOf(name).ifPresent(problem -> {
                    throw new IllegalStateException(problem);
                });
            }
        }
    }

    @Override
    public boolean supportsAsyncExecution() {
        return false;
    }

    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    /** The database may be down, have no ledger yet, or need a tenant. The ledger's calls then make the same check. */
    private Optional<String> problemOf(String name) {
        try {
            Ledger ledger = beans.getBean(name, Ledger.class);
            return ledger.sharingProblem().or(ledger::poolProblem).or(ledger::walletGuardProblem);
        } catch (RuntimeException error) {
            LOG.info("cannot check the wallet's guard at startup: {}", error.getMessage());
            return Optional.empty();
        }
    }
}
