package leasestore.spring;

import java.lang.reflect.Method;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletionStage;
import java.util.regex.Pattern;
import leasestore.client.FenceClient;
import leasestore.client.LeaseRequest;
import org.springframework.boot.convert.DurationStyle;
import org.springframework.context.expression.MethodBasedEvaluationContext;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.core.ParameterNameDiscoverer;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.env.Environment;
import org.springframework.expression.Expression;
import org.springframework.expression.ParserContext;
import org.springframework.expression.common.CompositeStringExpression;
import org.springframework.expression.common.LiteralExpression;
import org.springframework.expression.spel.standard.SpelExpressionParser;

/** The parsed {@link WithLease} annotation of one method. Only the annotation's own text is ever parsed as an expression. */
final class LeaseMethod {
    private static final ParameterNameDiscoverer PARAMETER_NAMES = new DefaultParameterNameDiscoverer();
    private static final Pattern BARE_VARIABLE = Pattern.compile("#\\p{Alpha}");

    private final Method method;
    private final List<Expression> nameParts;
    private final Duration ttl;
    private final Duration wait;

    LeaseMethod(Method method, Environment environment) {
        this.method = method;
        WithLease annotation = AnnotatedElementUtils.findMergedAnnotation(method, WithLease.class);
        try {
            String name = environment.resolveRequiredPlaceholders(annotation.name());
            Expression template = new SpelExpressionParser().parseExpression(name, ParserContext.TEMPLATE_EXPRESSION);
            nameParts = template instanceof CompositeStringExpression parts ? List.of(parts.getExpressions()) : List.of(template);
            ttl = annotation.ttl().isEmpty() ? null : DurationStyle.detectAndParse(environment.resolveRequiredPlaceholders(annotation.ttl()));
            wait = DurationStyle.detectAndParse(environment.resolveRequiredPlaceholders(annotation.waitUpTo()));
        } catch (RuntimeException error) {
            throw invalid(error.getMessage(), error);
        }
        if (nameParts.stream().anyMatch(part -> part instanceof LiteralExpression && BARE_VARIABLE.matcher(part.getExpressionString()).find())) {
            throw invalid("write a parameter as #{#name}", null);
        }
        Class<?> result = method.getReturnType();
        if (!CompletionStage.class.isAssignableFrom(result) && ReactiveAdapterRegistry.getSharedInstance().getAdapter(result) != null) {
            throw invalid("a reactive result would run after the lease was released", null);
        }
    }

    String name(Object[] arguments) {
        var context = new MethodBasedEvaluationContext(null, method, arguments, PARAMETER_NAMES);
        var name = new StringBuilder();
        for (Expression part : nameParts) {
            String text = part.getValue(context, String.class);
            if (text == null) {
                throw invalid(part.getExpressionString() + " is null (parameter names need javac's -parameters option)", null);
            }
            name.append(text);
        }
        return name.toString();
    }

    LeaseRequest request(FenceClient client, String name) {
        LeaseRequest request = client.lease(name).waitUpTo(wait);
        return ttl == null ? request : request.ttl(ttl);
    }

    private IllegalArgumentException invalid(String problem, Exception cause) {
        return new IllegalArgumentException("@WithLease on " + method.getDeclaringClass().getName() + "." + method.getName() + ": " + problem, cause);
    }
}
