package leasestore.spring;

import java.lang.reflect.Method;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.springframework.context.expression.MethodBasedEvaluationContext;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.core.ParameterNameDiscoverer;
import org.springframework.expression.Expression;
import org.springframework.expression.ParserContext;
import org.springframework.expression.common.CompositeStringExpression;
import org.springframework.expression.spel.ExpressionState;
import org.springframework.expression.spel.SpelNode;
import org.springframework.expression.spel.ast.Assign;
import org.springframework.expression.spel.ast.BeanReference;
import org.springframework.expression.spel.ast.CompoundExpression;
import org.springframework.expression.spel.ast.Elvis;
import org.springframework.expression.spel.ast.MethodReference;
import org.springframework.expression.spel.ast.OpPlus;
import org.springframework.expression.spel.ast.PropertyOrFieldReference;
import org.springframework.expression.spel.ast.Ternary;
import org.springframework.expression.spel.ast.VariableReference;
import org.springframework.expression.spel.standard.SpelExpression;
import org.springframework.expression.spel.standard.SpelExpressionParser;

/** The name in a {@link WithLease} annotation. Only the annotation's own text is ever parsed as an expression. */
final class NameTemplate {
    private static final ParameterNameDiscoverer PARAMETER_NAMES = new DefaultParameterNameDiscoverer();
    private static final Pattern BARE_VARIABLE = Pattern.compile("#\\p{Alpha}");

    private final Method method;
    private final List<Expression> parts;

    NameTemplate(String text, Method method) {
        if (text.isEmpty()) {
            throw new IllegalArgumentException("the name is empty");
        }
        this.method = method;
        Expression template = new SpelExpressionParser().parseExpression(text, ParserContext.TEMPLATE_EXPRESSION);
        parts = template instanceof CompositeStringExpression composite ? List.of(composite.getExpressions()) : List.of(template);
        Map<String, Class<?>> variables = variables(method);
        for (Expression part : parts) {
            if (part instanceof SpelExpression expression) {
                checkRoot(expression.getAST());
                checkVariables(expression.getAST(), variables);
                checkDeclaredTypes(expression.getAST(), variables);
            } else if (BARE_VARIABLE.matcher(part.getExpressionString()).find()) {
                throw new IllegalArgumentException("write a parameter as #{#name}");
            }
        }
    }

    String evaluate(Object[] arguments) {
        var context = new MethodBasedEvaluationContext(null, method, arguments, PARAMETER_NAMES);
        var name = new StringBuilder();
        for (Expression part : parts) {
            Object value = part.getValue(context);
            String text = StableText.of(value);
            if (text == null) {
                throw new IllegalArgumentException(part.getExpressionString() + " is null");
            }
            if (part instanceof SpelExpression expression) {
                StableText.checkNoIdentity(text, arguments, method.getDeclaringClass().getClassLoader());
                checkSingle(expression.getAST(), value);
                if (expression.getAST() instanceof OpPlus sum) {
                    checkOperands(sum, new ExpressionState(context));
                }
            }
            name.append(text);
        }
        return name.toString();
    }

    /** Reads the operands of a concatenation again, except those that could have a side effect. */
    private static void checkOperands(SpelNode node, ExpressionState state) {
        if (node instanceof OpPlus) {
            children(node).forEach(operand -> checkOperands(operand, state));
        } else if (isPath(node)) {
            Object value = node.getValue(state);
            StableText.checkParts(value);
            checkSingle(node, value);
        }
    }

    private static void checkDeclaredTypes(SpelNode node, Map<String, Class<?>> variables) {
        if (node instanceof OpPlus) {
            children(node).forEach(operand -> checkDeclaredTypes(operand, variables));
        } else if (node instanceof VariableReference) {
            checkSingleType(node, variables.get(node.toStringAST()));
        }
    }

    private static void checkSingle(SpelNode node, Object value) {
        if (value instanceof Optional<?> optional) {
            checkSingle(node, optional.orElse(null));
        } else if (value != null) {
            checkSingleType(node, value.getClass());
        }
    }

    /** An array of bytes or characters is one id. */
    private static void checkSingleType(SpelNode node, Class<?> type) {
        if (type.isArray() && type != byte[].class && type != char[].class || Collection.class.isAssignableFrom(type) || Map.class.isAssignableFrom(type)) {
            throw new IllegalArgumentException(node.toStringAST() + " is a collection or an array, whose elements would be joined into one name"
                + " that excludes no holder of a single element. To lock each element, use FenceClient.leases(names)");
        }
    }

    private static boolean isPath(SpelNode node) {
        return node instanceof VariableReference
            || node instanceof PropertyOrFieldReference
            || node instanceof CompoundExpression && children(node).allMatch(NameTemplate::isPath);
    }

    private static Map<String, Class<?>> variables(Method method) {
        var variables = new HashMap<String, Class<?>>(Map.of("#this", Object.class, "#root", Object.class));
        String[] names = PARAMETER_NAMES.getParameterNames(method);
        Class<?>[] types = method.getParameterTypes();
        for (int index = 0; index < types.length; index++) {
            variables.put("#p" + index, types[index]);
            variables.put("#a" + index, types[index]);
            if (names != null && index < names.length) {
                variables.put("#" + names[index], types[index]);
            }
        }
        return variables;
    }

    /** An expression has no root object and no beans to start from. */
    private static void checkRoot(SpelNode node) {
        if (node instanceof PropertyOrFieldReference || node instanceof MethodReference || node instanceof BeanReference) {
            throw new IllegalArgumentException(node.toStringAST() + " is not a parameter; write a parameter as #{#name}");
        } else if (node instanceof CompoundExpression) {
            checkRoot(node.getChild(0));
        } else if (node instanceof OpPlus) {
            children(node).forEach(NameTemplate::checkRoot);
        }
    }

    private static void checkVariables(SpelNode node, Map<String, Class<?>> variables) {
        if (node instanceof Assign) {
            variables.put(node.getChild(0).toStringAST(), Object.class);
        } else if (node instanceof VariableReference && !variables.containsKey(node.toStringAST())) {
            throw new IllegalArgumentException(node.toStringAST() + " is not a parameter (parameter names need javac's -parameters option)");
        }
        // A composed annotation can serve methods with different parameters, as in #order?.id ?: #id.
        if (!(node instanceof Elvis || node instanceof Ternary)) {
            children(node).forEach(child -> checkVariables(child, variables));
        }
    }

    private static Stream<SpelNode> children(SpelNode node) {
        return IntStream.range(0, node.getChildCount()).mapToObj(node::getChild);
    }
}
