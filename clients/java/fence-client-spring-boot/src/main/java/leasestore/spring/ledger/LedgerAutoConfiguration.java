package leasestore.spring.ledger;

import leasestore.client.FenceClient;
import leasestore.ledger.Ledger;
import leasestore.spring.LeaseStoreAutoConfiguration;
import leasestore.spring.WithLease;
import org.springframework.aop.Advisor;
import org.springframework.aop.support.DefaultPointcutAdvisor;
import org.springframework.aop.support.annotation.AnnotationMatchingPointcut;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnSingleCandidate;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.sql.init.dependency.DependsOnDatabaseInitialization;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.annotation.Role;
import org.springframework.core.Ordered;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.transaction.PlatformTransactionManager;

/** Provides a {@link Ledger} on the application's transaction manager. It does not touch the database at startup. */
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
    Ledger leaseStoreLedger(FenceClient client, PlatformTransactionManager manager, LedgerProperties properties) {
        Ledger ledger = Ledger.create(client, new SpringTransactions(manager)).schema(properties.schema());
        return properties.waitUpTo() == null ? ledger : ledger.waitUpTo(properties.waitUpTo());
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
    @ConditionalOnClass(name = "org.flywaydb.core.Flyway")
    @ConditionalOnProperty(name = "lease-store.ledger.flyway", havingValue = "true")
    static class Migration {
        @Bean
        LedgerMigration leaseStoreLedgerMigration(LedgerProperties properties) {
            return new LedgerMigration(properties.schema());
        }
    }
}
