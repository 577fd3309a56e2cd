package leasestore.spring;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Calendar;
import java.util.Collection;
import java.util.Date;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.springframework.core.convert.ConversionException;
import org.springframework.core.convert.support.DefaultConversionService;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Turns a value into part of a lease name, and refuses text that would differ between equal values or between processes. */
final class StableText {
    /** What {@link Object#toString} prints. Requiring four digits spares most email addresses a class lookup. */
    private static final Pattern IDENTITY = Pattern.compile("([\\p{javaJavaIdentifierPart}./;\\[]{1,300}+)@[0-9a-f]{4}");
    private static final Pattern ARRAY_OR_LAMBDA = Pattern.compile("\\[([BCDFIJSZ]|L.+;)$|\\$\\$Lambda|\\$Proxy\\d|\\$\\$SpringCGLIB");

    private StableText() {}

    /** Spring's conversion comes first: released versions used it, and all versions must agree on a name. */
    static String of(Object value) {
        if (value == null || value instanceof String) {
            return (String) value;
        }
        checkParts(value);
        try {
            return DefaultConversionService.getSharedInstance().convert(value, String.class);
        } catch (ConversionException noConverter) {
            if (value instanceof Optional<?> optional) {
                return of(optional.orElse(null));
            }
            if (value instanceof Collection || value instanceof Object[]) {
                return elements(value).stream().map(StableText::of).collect(Collectors.joining(","));
            }
            if (inherits(value.getClass(), "toString")) {
                throw noText(value.getClass().getName());
            }
            return value.toString();
        }
    }

    /** Searches the finished text, and so finds an identity hash however it got there. A string argument may contain anything. */
    static void checkNoIdentity(String text, Object[] arguments, ClassLoader loader) {
        if (text.indexOf('@') < 0) {
            return;
        }
        String computed = text;
        for (Object argument : arguments) {
            if (argument instanceof String given && IDENTITY.matcher(given).find()) {
                computed = computed.replace(given, " ");
            }
        }
        for (var match = IDENTITY.matcher(computed); match.find();) {
            String prefix = match.group(1);
            if (ARRAY_OR_LAMBDA.matcher(prefix).find()) {
                throw noText(prefix);
            }
            Class<?> type = classAtEnd(prefix, loader);
            // With its own hashCode(), a class gets the same text for equal values from Object.toString().
            if (type != null && (inherits(type, "hashCode") || !inherits(type, "toString"))) {
                throw noText(type.getName());
            }
        }
    }

    /** Refuses sets and maps that each JVM orders differently, and dates that it prints in its own time zone. */
    static void checkParts(Object value) {
        if (hasRandomOrder(value)) {
            throw new IllegalArgumentException("a " + value.getClass().getName() + " has no stable text, because its order differs between"
                + " processes. Use a list or a sorted collection");
        }
        if (value instanceof Date || value instanceof Calendar) {
            throw new IllegalArgumentException("a " + value.getClass().getName() + " has no stable text, because each process prints it in its own"
                + " time zone. Use an Instant or a LocalDate, as from toInstant() or toLocalDate()");
        }
        elements(value).forEach(StableText::checkParts);
    }

    private static boolean hasRandomOrder(Object value) {
        Object keys = value instanceof Map<?, ?> map ? map.keySet() : value;
        if (!(keys instanceof Set<?> set) || set.size() < 2) {
            return false;
        }
        if (value.getClass().getName().startsWith("java.util.ImmutableCollections$")) {
            return true;
        }
        boolean hashed = value.getClass() == HashSet.class || value.getClass() == HashMap.class;
        return hashed && set.stream().anyMatch(key -> key instanceof Enum || key != null && inherits(key.getClass(), "hashCode"));
    }

    private static Collection<?> elements(Object value) {
        if (value instanceof Collection<?> collection) {
            return collection;
        } else if (value instanceof Object[] array) {
            return Arrays.asList(array);
        } else if (value instanceof Map<?, ?> map) {
            return Stream.concat(map.keySet().stream(), map.values().stream()).toList();
        } else if (value instanceof Optional<?> optional) {
            return optional.stream().toList();
        }
        return value instanceof Record record ? printedComponents(record) : List.of();
    }

    /** A record's own toString() can leave components out. */
    private static List<Object> printedComponents(Record record) {
        String text = record.toString();
        var printed = new ArrayList<Object>();
        for (var component : record.getClass().getRecordComponents()) {
            Method accessor = component.getAccessor();
            if (text.contains(component.getName() + "=") && accessor.trySetAccessible()) {
                printed.add(ReflectionUtils.invokeMethod(accessor, record));
            }
        }
        return printed;
    }

    /** A concatenation can put other text directly before a class name. */
    private static Class<?> classAtEnd(String text, ClassLoader loader) {
        for (int start = text.lastIndexOf('/') + 1; start < text.length(); start++) {
            String name = text.substring(start);
            // A class loader remembers every name that it is asked to load, so the resource is looked up first.
            if (loader.getResource(name.replace('.', '/') + ".class") != null && ClassUtils.isPresent(name, loader)) {
                return ClassUtils.resolveClassName(name, loader);
            }
        }
        return null;
    }

    private static boolean inherits(Class<?> type, String methodOfObject) {
        Method method = ReflectionUtils.findMethod(type, methodOfObject);
        return method == null || method.getDeclaringClass() == Object.class;
    }

    private static IllegalArgumentException noText(String type) {
        return new IllegalArgumentException("a " + type + " has no stable text, so each instance would get its own lease."
            + " Use an id, as in #{#order.id}, or a toString() that prints only values");
    }
}
