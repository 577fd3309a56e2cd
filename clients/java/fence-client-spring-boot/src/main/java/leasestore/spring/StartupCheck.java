package leasestore.spring;

import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.TreeSet;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.util.ClassUtils;

/** Stops the application if an annotation can never work, and warns if only some calls would miss the lease. */
final class StartupCheck implements SmartInitializingSingleton {
    private static final List<String> CALLBACKS = List.of("jakarta.annotation.PostConstruct", "jakarta.annotation.PreDestroy");
    private static final String NO_EFFECT = ", so the annotation takes no lease";

    private final ConfigurableListableBeanFactory beans;
    private final LeaseInterceptor interceptor;

    StartupCheck(ConfigurableListableBeanFactory beans, LeaseInterceptor interceptor) {
        this.beans = beans;
        this.interceptor = interceptor;
    }

    @Override
    public void afterSingletonsInstantiated() {
        var problems = new TreeSet<String>();
        for (LeasedBean bean : LeasedBean.findAll(beans)) {
            for (Method method : bean.methods()) {
                try {
                    LeaseMethod parsed = interceptor.parse(method);
                    checkInterceptable(bean, method, parsed);
                    warnOfGaps(bean, method, parsed);
                } catch (IllegalArgumentException problem) {
                    problems.add(problem.getMessage());
                }
            }
        }
        if (!problems.isEmpty()) {
            throw new IllegalArgumentException(String.join("\n", problems));
        }
    }

    /** Only warns, because an application is correct if the callers of such a method hold the lease. */
    private static void checkInterceptable(LeasedBean bean, Method method, LeaseMethod parsed) {
        boolean inInterface = ClassUtils.getAllInterfacesForClassAsSet(bean.type()).stream()
            .flatMap(type -> Arrays.stream(type.getMethods()))
            .anyMatch(declared -> AopUtils.getMostSpecificMethod(declared, bean.type()).equals(method));
        if (inInterface && !AopUtils.isCglibProxy(bean.instance())) {
            return;
        }
        int obstacles = method.getModifiers() & (Modifier.PRIVATE | Modifier.STATIC | Modifier.FINAL);
        boolean packagePrivate = (method.getModifiers() & (Modifier.PUBLIC | Modifier.PROTECTED)) == 0;
        if (obstacles != 0) {
            parsed.warn("a proxy cannot intercept a " + Modifier.toString(obstacles) + " method" + NO_EFFECT);
        } else if (AopUtils.isJdkDynamicProxy(bean.instance())) {
            parsed.warn("the bean has an interface proxy, and no interface declares the method" + NO_EFFECT);
        } else if (packagePrivate && !method.getDeclaringClass().getPackageName().equals(bean.type().getPackageName())) {
            parsed.warn("a proxy cannot intercept a package-private method that is inherited from another package" + NO_EFFECT);
        }
    }

    private void warnOfGaps(LeasedBean bean, Method method, LeaseMethod parsed) {
        // Not an error, because a test's mock has no proxy either.
        if (bean.instance() != null && !AopUtils.isAopProxy(bean.instance())) {
            parsed.warn("bean " + bean.name() + " has no proxy, so no call takes the lease. It was registered as an object, or created too early");
        }
        if (isLifecycleCallback(bean, method)) {
            parsed.warn("Spring calls init and destroy methods without the proxy, and so without the lease. Use an event listener");
        }
        for (String caller : SelfCalls.callers(bean, method)) {
            parsed.warn("the call from " + caller + " in the same bean bypasses the proxy and takes no lease. Call it from another bean");
        }
        if (Libraries.TRANSACTIONS && !Libraries.TRANSACTION_LISTENERS) {
            parsed.warn("before Spring Boot 3.2, a lost lease does not roll back transactions that begin inside the method");
        }
    }

    private boolean isLifecycleCallback(LeasedBean bean, Method method) {
        var names = new HashSet<String>();
        if (InitializingBean.class.isAssignableFrom(bean.type())) {
            names.add("afterPropertiesSet");
        }
        if (DisposableBean.class.isAssignableFrom(bean.type())) {
            names.add("destroy");
        }
        if (beans.containsBeanDefinition(bean.name())) {
            BeanDefinition definition = beans.getBeanDefinition(bean.name());
            names.add(definition.getInitMethodName());
            names.add(definition.getDestroyMethodName());
        }
        return names.contains(method.getName()) || CALLBACKS.stream().anyMatch(MergedAnnotations.from(method)::isPresent);
    }
}
