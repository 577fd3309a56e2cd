package leasestore.spring;

import java.util.LinkedHashSet;
import org.springframework.aop.scope.ScopedObject;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.BeanFactoryUtils;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableBeanFactory;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Makes every transaction manager roll back instead of committing on a thread that has lost a lease. */
final class CommitCheck implements BeanPostProcessor, SmartInitializingSingleton {
    private static final TransactionExecutionListener LISTENER = new TransactionExecutionListener() {
        @Override
        public void beforeBegin(TransactionExecution transaction) {
            MethodLease.all().forEach(held -> held.transactionBegan(transaction));
            if (Libraries.JPA && Libraries.HIBERNATE && MethodLease.all().findAny().isPresent()) {
                PersistenceContexts.dropClosedConnections();
            }
        }

        @Override
        public void afterBegin(TransactionExecution transaction, Throwable failure) {
            if (failure == null && transaction.isNewTransaction() && TransactionSynchronizationManager.isSynchronizationActive()) {
                OpenTransaction.began(transaction);
            }
        }

        @Override
        public void beforeCommit(TransactionExecution transaction) {
            // The release of a savepoint commits nothing.
            if (transaction.isNewTransaction()) {
                MethodLease.all().forEach(held -> held.checkCommit(transaction));
            }
        }
    };

    private final ListableBeanFactory beans;

    CommitCheck(ListableBeanFactory beans) {
        this.beans = beans;
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (bean instanceof PlatformTransactionManager manager) {
            listenTo(manager);
        }
        return bean;
    }

    /** Covers the managers of parent contexts, and those that were created before this post-processor. */
    @Override
    public void afterSingletonsInstantiated() {
        for (String name : BeanFactoryUtils.beanNamesForTypeIncludingAncestors(beans, PlatformTransactionManager.class, false, false)) {
            if (existing(beans, name) instanceof PlatformTransactionManager manager) {
                listenTo(manager);
            }
        }
    }

    private static Object existing(BeanFactory factory, String name) {
        if (factory instanceof ConfigurableBeanFactory local) {
            return local.containsLocalBean(name) ? local.getSingleton(name) : existing(local.getParentBeanFactory(), name);
        }
        return null;
    }

    private static void listenTo(PlatformTransactionManager manager) {
        // A scoped proxy may have no target yet. Its targets pass through this post-processor.
        if (manager instanceof ConfigurableTransactionManager configurable && !(manager instanceof ScopedObject)) {
            // The manager's own collection may be immutable, or in use.
            var listeners = new LinkedHashSet<>(configurable.getTransactionExecutionListeners());
            if (listeners.add(LISTENER)) {
                configurable.setTransactionExecutionListeners(listeners);
            }
        }
    }
}
