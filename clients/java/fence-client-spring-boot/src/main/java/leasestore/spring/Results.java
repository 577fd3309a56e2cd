package leasestore.spring;

import java.lang.reflect.Method;
import java.lang.reflect.Type;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import leasestore.ledger.HeldLease;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.ResolvableType;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.scheduling.annotation.Async;
import org.springframework.util.ClassUtils;

/** Results whose work outlives the call: a CompletionStage keeps the lease, and any other is refused. */
final class Results {
    private static final Set<String> REACTIVE = Set.of(
        "java.util.concurrent.Flow$Publisher",
        "org.reactivestreams.Publisher",
        "kotlinx.coroutines.Job",
        "kotlinx.coroutines.flow.Flow");

    private static final Set<String> LAZY = Set.of(
        "java.lang.Process",
        "java.util.Enumeration",
        "java.util.Iterator",
        "java.util.Spliterator",
        "java.util.stream.BaseStream",
        "kotlin.Function",
        "kotlin.Lazy",
        "kotlin.sequences.Sequence",
        "kotlinx.coroutines.channels.ReceiveChannel",
        "org.springframework.web.context.request.async.DeferredResult",
        "org.springframework.web.context.request.async.WebAsyncTask",
        "org.springframework.web.servlet.mvc.method.annotation.ResponseBodyEmitter",
        "org.springframework.web.servlet.mvc.method.annotation.StreamingResponseBody");

    /** Their named subtypes are not refused, because many are values, such as Spring Data's {@code Page}. */
    private static final Set<Class<?>> FUNCTIONS = Set.of(Runnable.class, Callable.class, Consumer.class, Function.class, Supplier.class);

    private enum Kind { VALUE, STAGE, FUTURE, REACTIVE, LAZY }

    private static final ClassValue<Kind> KINDS = new ClassValue<>() {
        @Override
        protected Kind computeValue(Class<?> type) {
            if (CompletionStage.class.isAssignableFrom(type)) {
                return Kind.STAGE;
            }
            if (Future.class.isAssignableFrom(type)) {
                return Kind.FUTURE;
            }
            if (extendsAny(type, REACTIVE) || ReactiveAdapterRegistry.getSharedInstance().getAdapter(type) != null) {
                return Kind.REACTIVE;
            }
            boolean isFunction = ClassUtils.isLambdaClass(type) ? Arrays.stream(type.getInterfaces()).anyMatch(FUNCTIONS::contains) : FUNCTIONS.contains(type);
            return isFunction || extendsAny(type, LAZY) ? Kind.LAZY : Kind.VALUE;
        }
    };

    private static final String OUTLIVES = " can do its work after the lease was released."
        + " Finish the work in the method and return a value, such as a list, or return one CompletableFuture";

    private Results() {}

    static void checkSignature(Method signature, LeaseMethod method) {
        if (Arrays.stream(signature.getParameterTypes()).anyMatch(type -> type.getName().equals("kotlin.coroutines.Continuation"))) {
            throw new IllegalArgumentException("a Kotlin suspend function would resume after the lease was released."
                + " Use a plain function, with runBlocking or a CompletableFuture result");
        }
        Class<?> type = signature.getReturnType();
        if (KINDS.get(type) == Kind.REACTIVE) {
            throw new IllegalArgumentException("a reactive result would run after the lease was released. Return a CompletableFuture");
        }
        if (method.skipIfHeld && type.isPrimitive() && type != void.class) {
            throw new IllegalArgumentException("skipIfHeld has no " + type + " to return from a skipped call. Return void, an Optional or an object");
        }
        var declared = ResolvableType.forMethodReturnType(signature);
        if (KINDS.get(type) == Kind.LAZY || KINDS.get(type) == Kind.FUTURE && !isAsync(signature) || containsWork(declared, new HashSet<>())) {
            throw new IllegalArgumentException("a result of type " + declared + OUTLIVES);
        }
    }

    /** Refuses what a general type, such as {@code Object}, has hidden from {@link #checkSignature}. */
    static void check(Object result, LeaseMethod method) {
        Kind kind = result == null ? Kind.VALUE : KINDS.get(result.getClass());
        if (kind == Kind.LAZY || kind == Kind.REACTIVE || kind == Kind.FUTURE && !((Future<?>) result).isDone()) {
            throw method.refuse("a result of type " + result.getClass().getName() + OUTLIVES);
        }
    }

    static Object skipped(Class<?> returnType) {
        if (returnType == Optional.class) {
            return Optional.empty();
        }
        return acceptsFuture(returnType) ? CompletableFuture.completedFuture(null) : null;
    }

    /** The caller gets a copy of a future, which completes after the release. Its cancellation or timeout leaves the lease to the work. */
    static Object holdDuring(Object result, Class<?> returnType, HeldLease held) {
        if (!(result instanceof CompletionStage<?> work)) {
            return result;
        }
        CompletableFuture<Object> copy = held.holdUntil(work);
        return acceptsFuture(returnType) ? copy : result;
    }

    /** Such a method runs on the executor's thread, and its future only carries the result. */
    private static boolean isAsync(Method signature) {
        return AnnotatedElementUtils.hasAnnotation(signature, Async.class) || AnnotatedElementUtils.hasAnnotation(signature.getDeclaringClass(), Async.class);
    }

    private static boolean acceptsFuture(Class<?> returnType) {
        return returnType != Object.class && returnType.isAssignableFrom(CompletableFuture.class);
    }

    /** Finds, for example, the futures in a {@code List<CompletableFuture<T>>}. */
    private static boolean containsWork(ResolvableType type, Set<Type> seen) {
        List<ResolvableType> parts = type.isArray() ? List.of(type.getComponentType()) : List.of(type.getGenerics());
        return seen.add(type.getType()) && parts.stream().anyMatch(part -> KINDS.get(part.toClass()) != Kind.VALUE || containsWork(part, seen));
    }

    private static boolean extendsAny(Class<?> type, Set<String> names) {
        return type != null && (names.contains(type.getName())
            || extendsAny(type.getSuperclass(), names)
            || Arrays.stream(type.getInterfaces()).anyMatch(parent -> extendsAny(parent, names)));
    }
}
