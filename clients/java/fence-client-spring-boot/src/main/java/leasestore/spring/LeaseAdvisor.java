package leasestore.spring;

import java.lang.reflect.Method;
import java.util.List;
import org.springframework.aop.Pointcut;
import org.springframework.aop.support.AopUtils;
import org.springframework.aop.support.StaticMethodMatcherPointcutAdvisor;
import org.springframework.aop.support.annotation.AnnotationMatchingPointcut;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.util.ClassUtils;

/**
 * Places the lease among a method's advice: outermost, or directly inside a retry library's advice, so that each try
 * acquires. Spring's own {@code @Retryable}, like {@code @Async}, puts itself before all advisors.
 */
@SuppressWarnings("serial")
final class LeaseAdvisor extends StaticMethodMatcherPointcutAdvisor {
    /** Outside the transaction, also if the application has moved that from the lowest precedence. */
    private static final int OUTERMOST = Ordered.HIGHEST_PRECEDENCE + 100;
    private static final Pointcut ANNOTATED = new AnnotationMatchingPointcut(null, WithLease.class, true);

    /** At an equal order, this advisor follows the application's advisors but precedes aspects, which therefore need an offset. */
    private record RetryLibrary(String annotation, String advice, int offset) {}

    private static final List<RetryLibrary> RETRY_LIBRARIES = List.of(
        new RetryLibrary("org.springframework.retry.annotation.Retryable", "org.springframework.retry.annotation.RetryConfiguration", 0),
        new RetryLibrary("io.github.resilience4j.retry.annotation.Retry", "io.github.resilience4j.spring6.retry.configure.RetryAspect", 1));

    private final ListableBeanFactory beans;
    private final boolean insideRetry;

    LeaseAdvisor(LeaseInterceptor interceptor, ListableBeanFactory beans, boolean insideRetry) {
        super(interceptor);
        this.beans = beans;
        this.insideRetry = insideRetry;
        setClassFilter(ANNOTATED.getClassFilter());
    }

    static boolean isRetried(Method method) {
        Class<?> type = method.getDeclaringClass();
        return usesRetryLibrary(method, type) || has("org.springframework.resilience.annotation.Retryable", method, type);
    }

    @Override
    public boolean matches(Method method, Class<?> type) {
        return ANNOTATED.getMethodMatcher().matches(method, type)
            && usesRetryLibrary(AopUtils.getMostSpecificMethod(method, type), type) == insideRetry;
    }

    @Override
    public int getOrder() {
        int order = OUTERMOST;
        for (RetryLibrary library : RETRY_LIBRARIES) {
            if (insideRetry && Libraries.has(library.advice)) {
                Class<?> type = ClassUtils.resolveClassName(library.advice, getClass().getClassLoader());
                for (Object advice : beans.getBeansOfType(type, false, false).values()) {
                    order = Math.max(order, ((Ordered) advice).getOrder() + library.offset);
                }
            }
        }
        return order;
    }

    private static boolean usesRetryLibrary(Method method, Class<?> type) {
        return RETRY_LIBRARIES.stream().anyMatch(library -> has(library.annotation, method, type));
    }

    private static boolean has(String annotation, Method method, Class<?> type) {
        var search = MergedAnnotations.search(MergedAnnotations.SearchStrategy.TYPE_HIERARCHY);
        return search.from(method).isPresent(annotation) || search.from(type).isPresent(annotation);
    }
}
