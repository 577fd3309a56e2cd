package leasestore.spring;

import java.lang.reflect.Method;
import java.time.Duration;
import java.util.Objects;
import leasestore.client.FenceClient;
import leasestore.client.LeaseRequest;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.convert.DurationStyle;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.env.Environment;
import org.springframework.util.ClassUtils;

/** The parsed and validated {@link WithLease} annotation of one method. */
final class LeaseMethod {
    private static final Logger LOG = LoggerFactory.getLogger(WithLease.class);
    /** The client's limit, repeated here so that validation needs no client. */
    private static final Duration MIN_TTL = Duration.ofMillis(21);

    final boolean skipIfHeld;
    final boolean isFenced;
    final boolean allowsEarlierReads;
    final Duration wait;
    private final Method method;
    private final String label;
    private final NameTemplate name;
    private final Duration ttl;
    private final Duration minHold;
    private final Duration maxHold;

    LeaseMethod(Method method, Environment environment) {
        this.method = method;
        label = ClassUtils.getQualifiedMethodName(method);
        WithLease annotation = AnnotatedElementUtils.findMergedAnnotation(method, WithLease.class);
        skipIfHeld = annotation.skipIfHeld();
        isFenced = annotation.fenced();
        allowsEarlierReads = annotation.allowEarlierReads();
        try {
            Results.checkSignature(method, this);
            name = new NameTemplate(environment.resolveRequiredPlaceholders(annotation.name()), method);
            ttl = duration("ttl", annotation.ttl(), MIN_TTL, environment);
            wait = Objects.requireNonNullElse(duration("waitUpTo", annotation.waitUpTo(), Duration.ZERO, environment), Duration.ZERO);
            minHold = duration("minHold", annotation.minHold(), Duration.ZERO, environment);
            maxHold = duration("maxHold", annotation.maxHold(), MIN_TTL, environment);
        } catch (RuntimeException error) {
            throw invalid(error);
        }
        if (minHold != null && maxHold != null && minHold.compareTo(maxHold) > 0) {
            throw invalid(method, "minHold is longer than maxHold");
        }
        if (minHold != null && LeaseAdvisor.isRetried(method)) {
            warn("minHold also follows a failed try, so an earlier retry finds the lease held. Retry inside the method instead");
        }
    }

    String name(Object[] arguments) {
        try {
            return name.evaluate(arguments);
        } catch (IllegalArgumentException error) {
            throw invalid(error);
        }
    }

    /** Returns whether releasing an unused lease and acquiring it again equals a later call. */
    boolean canAcquireAgain() {
        return !skipIfHeld && (minHold == null || minHold.isZero());
    }

    LeaseRequest request(FenceClient client, String name, Duration maxWait) {
        LeaseRequest request = client.lease(name).scoped().waitUpTo(maxWait);
        request = ttl == null ? request : request.ttl(ttl);
        request = minHold == null ? request : request.minHold(minHold);
        return maxHold == null ? request : request.maxHold(maxHold);
    }

    void warn(String problem) {
        LOG.warn(describe(method, problem));
    }

    /** Returns the exception for a call that cannot be kept under its lease. */
    IllegalStateException refuse(String problem) {
        return new IllegalStateException(describe(method, problem));
    }

    static IllegalArgumentException invalid(Method method, String problem) {
        return new IllegalArgumentException(describe(method, problem));
    }

    private IllegalArgumentException invalid(RuntimeException cause) {
        return new IllegalArgumentException(describe(method, cause.getMessage()), cause);
    }

    private static String describe(Method method, String problem) {
        return "@WithLease on " + ClassUtils.getQualifiedMethodName(method) + ": " + problem;
    }

    @Override
    public String toString() {
        return label;
    }

    private static Duration duration(String attribute, String text, Duration minimum, Environment environment) {
        if (text.isEmpty()) {
            return null;
        }
        String resolved = environment.resolveRequiredPlaceholders(text);
        Duration duration = DurationStyle.detectAndParse(resolved);
        DurationUnits.require(attribute, resolved, duration);
        if (duration.compareTo(minimum) < 0) {
            throw new IllegalArgumentException(attribute + " must be at least " + minimum.toMillis() + " ms, not " + resolved);
        }
        return duration;
    }
}
