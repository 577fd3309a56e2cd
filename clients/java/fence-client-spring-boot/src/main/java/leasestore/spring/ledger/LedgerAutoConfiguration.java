package leasestore.spring.ledger;

import io.micrometer.core.instrument.MeterRegistry;
import leasestore.client.FenceClient;
import leasestore.ledger.Checkout;
import leasestore.ledger.Ledger;
import leasestore.ledger.LedgerListener;
import leasestore.spring.DefaultFences;
import leasestore.spring.LeaseStoreAutoConfiguration;
import leasestore.spring.WithLease;
import org.flywaydb.core.api.callback.Callback;
import org.springframework.aop.Advisor;
import org.springframework.aop.support.DefaultPointcutAdvisor;
import org.springframework.aop.support.annotation.AnnotationMatchingPointcut;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnSingleCandidate;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.sql.init.dependency.DependsOnDatabaseInitialization;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.annotation.Role;
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.config.TransactionManagementConfigUtils;
import org.springframework.transaction.interceptor.TransactionAttributeSource;

/** Provides a {@link Ledger} on the application's transaction manager. Creating it needs no connection. */
@AutoConfiguration(after = LeaseStoreAutoConfiguration.class, afterName = {
    "org.springframework.boot.autoconfigure.transaction.TransactionAutoConfiguration",
    "org.springframework.boot.transaction.autoconfigure.TransactionAutoConfiguration"})
@ConditionalOnClass(DataSourceUtils.class)
@EnableConfigurationProperties(LedgerProperties.class)
public class LedgerAutoConfiguration {
    LedgerAutoConfiguration() {}

    /** Lazy, so that an unsuitable manager fails only an application that uses the ledger. */
    @Bean
    @Lazy
    @ConditionalOnMissingBean
    @ConditionalOnSingleCandidate(PlatformTransactionManager.class)
    @DependsOnDatabaseInitialization
    Ledger leaseStoreLedger(ObjectProvider<FenceClient> client, PlatformTransactionManager manager, LedgerProperties properties,
                            ObjectProvider<LedgerListener> listeners, ObjectProvider<TestSlice> slice, Environment environment) {
        var transactions = new SpringTransactions(manager);
        boolean isSliceWithoutClient = slice.getIfAvailable() != null && client.getIfAvailable() == null;
        boolean hasStore = !isSliceWithoutClient && environment.getProperty("lease-store.client.enabled", Boolean.class, true);
        Ledger ledger = hasStore ? Ledger.create(client.getObject(), transactions) : Ledger.withoutStore(transactions);
        for (LedgerListener listener : listeners.orderedStream().toList()) {
            ledger = ledger.listener(listener);
        }
        return properties.configure(ledger);
    }

    @Bean
    LedgerCheck leaseStoreLedgerCheck(ConfigurableListableBeanFactory beans, LedgerProperties properties) {
        return new LedgerCheck(beans, properties);
    }

    @Bean
    DefaultFences leaseStoreDefaultFences(ConfigurableListableBeanFactory beans, LedgerProperties properties) {
        return new DefaultFences(new ConfiguredLedgers(beans, properties)::get);
    }

    @Bean
    AbandonedPayments leaseStoreAbandonedPayments(ObjectProvider<Checkout> checkouts, LedgerProperties properties) {
        return new AbandonedPayments(checkouts, properties.finishPaymentsEvery());
    }

    /** Inside the transaction: both advisors have the lowest precedence by default, and this one is registered later. */
    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    @ConditionalOnBean(name = {TransactionManagementConfigUtils.TRANSACTION_ADVISOR_BEAN_NAME, "transactionAttributeSource"})
    static Advisor leaseStoreRollbackAdvisor(TransactionAttributeSource transactionAttributeSource) {
        return new RollbackAdvisor(transactionAttributeSource);
    }

    /** Inside the lease, and outside the transaction. */
    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static Advisor leaseStoreLedgerAdvisor() {
        var advisor = new DefaultPointcutAdvisor(new AnnotationMatchingPointcut(null, WithLease.class, true), new FailureTranslation());
        advisor.setOrder(Ordered.LOWEST_PRECEDENCE - 1);
        return advisor;
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(MeterRegistry.class)
    static class Meters {
        @Bean
        LedgerMeters leaseStoreLedgerMeters(ObjectProvider<MeterRegistry> registry) {
            return new LedgerMeters(registry);
        }
    }

    /** Also without {@code lease-store.ledger.flyway}, because an earlier build may have set it. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.flywaydb.core.Flyway")
    static class Migration {
        @Bean
        Callback leaseStoreLedgerMigration(LedgerProperties properties, ObjectProvider<TestSlice> slice) {
            return new LedgerMigration(properties, slice.getIfAvailable() != null).asCallback();
        }

        @Bean
        @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
        static CallbackRestorer leaseStoreCallbackRestorer(BeanFactory beans) {
            return new CallbackRestorer(() -> beans.getBean("leaseStoreLedgerMigration", Callback.class));
        }
    }
}
