package leasestore.spring;

import java.lang.reflect.Method;
import java.lang.reflect.Type;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import org.springframework.core.ReactiveAdapterRegistry;
import org.springframework.core.ResolvableType;
import org.springframework.util.ClassUtils;

/** Results whose work outlives the call: a CompletionStage keeps the lease, a reactive type is refused, and any other gets a warning. */
final class Results {
    private static final Set<String> REACTIVE = Set.of(
        "java.util.concurrent.Flow$Publisher",
        "org.reactivestreams.Publisher",
        "kotlinx.coroutines.Job",
        "kotlinx.coroutines.flow.Flow");

    /** These are not refused, because they can also carry finished work, as {@code list.stream()} does. */
    private static final Set<String> LAZY = Set.of(
        "java.lang.Process",
        "java.lang.Runnable",
        "java.util.Enumeration",
        "java.util.Iterator",
        "java.util.Spliterator",
        "java.util.concurrent.Callable",
        "java.util.function.Consumer",
        "java.util.function.Function",
        "java.util.function.Supplier",
        "java.util.stream.BaseStream",
        "kotlin.Function",
        "kotlin.Lazy",
        "kotlin.sequences.Sequence",
        "kotlinx.coroutines.channels.ReceiveChannel",
        "org.springframework.web.context.request.async.DeferredResult",
        "org.springframework.web.context.request.async.WebAsyncTask",
        "org.springframework.web.servlet.mvc.method.annotation.ResponseBodyEmitter",
        "org.springframework.web.servlet.mvc.method.annotation.StreamingResponseBody");

    private enum Kind { VALUE, FUTURE, REACTIVE, LAZY }

    private static final ClassValue<Kind> KINDS = new ClassValue<>() {
        @Override
        protected Kind computeValue(Class<?> type) {
            if (CompletionStage.class.isAssignableFrom(type) || Future.class.isAssignableFrom(type)) {
                return Kind.FUTURE;
            }
            if (extendsAny(type, REACTIVE) || ReactiveAdapterRegistry.getSharedInstance().getAdapter(type) != null) {
                return Kind.REACTIVE;
            }
            return extendsAny(type, LAZY) || ClassUtils.isLambdaClass(type) ? Kind.LAZY : Kind.VALUE;
        }
    };

    private static final String OUTLIVES = "work that its result does after the return is not under the lease."
        + " Finish the work in the method, or return one CompletableFuture";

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
        if (KINDS.get(type) == Kind.LAZY || containsWork(ResolvableType.forMethodReturnType(signature), new HashSet<>())) {
            method.warn(OUTLIVES);
        }
    }

    static Object skipped(Class<?> returnType) {
        if (returnType == Optional.class) {
            return Optional.empty();
        }
        return acceptsFuture(returnType) ? CompletableFuture.completedFuture(null) : null;
    }

    /** The caller gets a copy of a future, which completes after the release. Its cancellation or timeout leaves the lease to the work. */
    static Object holdDuring(Object result, Class<?> returnType, LeaseMethod method, HeldLease held) {
        if (!(result instanceof CompletionStage<?> work)) {
            boolean isFinished = result == null || KINDS.get(result.getClass()) == Kind.VALUE
                || (result instanceof Future<?> future && future.isDone());
            if (!isFinished) {
                method.warn(OUTLIVES);
            }
            return result;
        }
        var copy = new CompletableFuture<Object>();
        held.join();
        work.whenComplete((value, error) -> {
            held.leave();
            if (error == null) {
                copy.complete(value);
            } else {
                copy.completeExceptionally(error);
            }
        });
        return acceptsFuture(returnType) ? copy : result;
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
