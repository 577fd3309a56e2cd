package leasestore.spring;

import io.micrometer.core.instrument.MeterRegistry;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import leasestore.client.FenceClient;
import leasestore.client.FenceClientBuilder;
import leasestore.client.LeaseException;
import leasestore.client.LeaseListener;
import org.springframework.aop.Advisor;
import org.springframework.aop.config.AopConfigUtils;
import org.springframework.aop.support.DefaultPointcutAdvisor;
import org.springframework.aop.support.annotation.AnnotationMatchingPointcut;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.ConfigurationPropertiesBindHandlerAdvisor;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.ImportBeanDefinitionRegistrar;
import org.springframework.context.annotation.Role;
import org.springframework.core.env.Environment;
import org.springframework.core.type.AnnotationMetadata;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.util.function.SingletonSupplier;

/** Provides a {@link FenceClient}, {@link WithLease} and the health indicator {@code leaseStore}. It defines no Redis beans. */
@AutoConfiguration(afterName = {
    "org.springframework.boot.autoconfigure.transaction.TransactionAutoConfiguration",
    "org.springframework.boot.transaction.autoconfigure.TransactionAutoConfiguration"})
@EnableConfigurationProperties(LeaseStoreProperties.class)
@Import(LeaseStoreAutoConfiguration.Proxies.class)
public class LeaseStoreAutoConfiguration {
    LeaseStoreAutoConfiguration() {}

    @Bean
    @ConditionalOnMissingBean
    @ConditionalOnProperty(name = "lease-store.client.enabled", matchIfMissing = true)
    FenceClient fenceClient(LeaseStoreProperties properties, ObjectProvider<LeaseListener> listeners) {
        FenceClientBuilder builder = FenceClient.builder(String.join(",", properties.addresses()));
        builder.user(properties.user()).password(properties.password());
        builder.clusterId(properties.clusterId());
        Optional.ofNullable(properties.tlsCa()).filter(path -> !path.isEmpty()).map(Path::of).ifPresent(builder::tlsCa);
        Optional.ofNullable(properties.owner()).ifPresent(builder::owner);
        Optional.ofNullable(properties.defaultTtl()).ifPresent(builder::defaultTtl);
        Optional.ofNullable(properties.requestTimeout()).ifPresent(builder::requestTimeout);
        Optional.ofNullable(properties.operationTimeout()).ifPresent(builder::operationTimeout);
        Optional.ofNullable(properties.closeTimeout()).ifPresent(builder::closeTimeout);
        Optional.ofNullable(properties.maxWaiters()).ifPresent(builder::maxWaiters);
        listeners.orderedStream().forEach(builder::listener);
        return builder.build();
    }

    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static ConfigurationPropertiesBindHandlerAdvisor leaseStoreDurationUnits(Environment environment) {
        return handler -> new DurationUnits(handler, environment);
    }

    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static LeaseInterceptor withLeaseInterceptor(ObjectProvider<FenceClient> client, ObjectProvider<LeaseMeters> meters,
                                                 ObjectProvider<DefaultFences> fences, Environment environment) {
        var fencesOrNone = SingletonSupplier.of(() -> fences.getIfAvailable(() -> new DefaultFences(List::of)));
        return new LeaseInterceptor(SingletonSupplier.of(client::getObject), meters, fencesOrNone, environment);
    }

    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static Advisor withLeaseAdvisor(LeaseInterceptor interceptor, ConfigurableListableBeanFactory beans) {
        return new LeaseAdvisor(interceptor, beans, false);
    }

    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static Advisor withLeaseInsideRetryAdvisor(LeaseInterceptor interceptor, ConfigurableListableBeanFactory beans) {
        return new LeaseAdvisor(interceptor, beans, true);
    }

    /** Inside the transaction: both advisors have the lowest precedence by default, and this one is registered later. */
    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static Advisor withLeaseInnermostAdvisor() {
        return new DefaultPointcutAdvisor(new AnnotationMatchingPointcut(null, WithLease.class, true), LeaseInterceptor.INNERMOST);
    }

    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static StartupCheck withLeaseStartupCheck(ConfigurableListableBeanFactory beans) {
        return new StartupCheck(beans);
    }

    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static OpenInViewCheck leaseStoreOpenInViewCheck(Environment environment) {
        return new OpenInViewCheck(environment);
    }

    @Bean
    @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
    static ShutdownOrder withLeaseShutdownOrder(ConfigurableListableBeanFactory beans) {
        return new ShutdownOrder(beans);
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(TransactionExecutionListener.class)
    static class Commits {
        @Bean
        @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
        static CommitCheck withLeaseCommitCheck(ConfigurableListableBeanFactory beans) {
            return new CommitCheck(beans);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(MeterRegistry.class)
    static class Meters {
        @Bean
        MicrometerMeters leaseStoreMeters(ObjectProvider<MeterRegistry> registry) {
            return new MicrometerMeters(registry);
        }
    }

    /** Without this, the annotation would be ignored silently under {@code spring.aop.auto=false}. */
    static final class Proxies implements ImportBeanDefinitionRegistrar {
        @Override
        public void registerBeanDefinitions(AnnotationMetadata metadata, BeanDefinitionRegistry registry) {
            AopConfigUtils.registerAutoProxyCreatorIfNecessary(registry);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(HealthIndicator.class)
    @ConditionalOnProperty(name = {"lease-store.client.enabled", "management.health.lease-store.enabled"}, matchIfMissing = true)
    static class Boot4Health {
        @Bean
        @ConditionalOnMissingBean(name = "leaseStoreHealthIndicator")
        HealthIndicator leaseStoreHealthIndicator(FenceClient client) {
            return () -> {
                try {
                    client.ping();
                    return Health.up().build();
                } catch (LeaseException error) {
                    return Health.down(error).build();
                }
            };
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(org.springframework.boot.actuate.health.HealthIndicator.class)
    @ConditionalOnProperty(name = {"lease-store.client.enabled", "management.health.lease-store.enabled"}, matchIfMissing = true)
    static class Boot3Health {
        @Bean
        @ConditionalOnMissingBean(name = "leaseStoreHealthIndicator")
        org.springframework.boot.actuate.health.HealthIndicator leaseStoreHealthIndicator(FenceClient client) {
            return () -> {
                try {
                    client.ping();
                    return org.springframework.boot.actuate.health.Health.up().build();
                } catch (LeaseException error) {
                    return org.springframework.boot.actuate.health.Health.down(error).build();
                }
            };
        }
    }
}
