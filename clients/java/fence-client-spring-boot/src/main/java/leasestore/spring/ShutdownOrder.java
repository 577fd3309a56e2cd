package leasestore.spring;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Executor;
import leasestore.client.FenceClient;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.ApplicationListener;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.scheduling.TaskScheduler;

/**
 * Has Spring close the client after the executors, and after the beans that have or call {@link WithLease} methods.
 * Running and queued tasks can then use leases for as long as those beans wait for them.
 */
final class ShutdownOrder implements ApplicationListener<ContextClosedEvent> {
    private final ConfigurableListableBeanFactory beans;

    ShutdownOrder(ConfigurableListableBeanFactory beans) {
        this.beans = beans;
    }

    @Override
    public void onApplicationEvent(ContextClosedEvent event) {
        var users = new ArrayList<String>();
        for (Class<?> type : List.of(TaskScheduler.class, Executor.class)) {
            users.addAll(List.of(beans.getBeanNamesForType(type, false, false)));
        }
        LeasedBean.findAll(beans).forEach(bean -> users.add(bean.name()));
        for (String client : beans.getBeanNamesForType(FenceClient.class, false, false)) {
            users.forEach(user -> beans.registerDependentBean(client, user));
        }
    }

    @Override
    public boolean supportsAsyncExecution() {
        return false;
    }
}
