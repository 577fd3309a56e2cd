package leasestore.spring;

import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import leasestore.client.FenceClient;
import leasestore.client.Lease;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.support.AopUtils;
import org.springframework.core.env.Environment;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/** Implements {@link WithLease}. */
final class LeaseInterceptor implements MethodInterceptor {
    private static final boolean HAS_TRANSACTIONS =
        ClassUtils.isPresent("org.springframework.transaction.support.TransactionSynchronization", LeaseInterceptor.class.getClassLoader());

    /** A lease, and the number of calls, transactions and unfinished results that need it. */
    private record Held(Lease lease, AtomicInteger users) {
        void leave() {
            if (users.decrementAndGet() == 0) {
                lease.close();
            }
        }
    }

    /** A class of its own, which is not loaded in an application without spring-tx. */
    private static final class Transactions {
        static boolean runAfterCurrent(Runnable action) {
            if (!TransactionSynchronizationManager.isSynchronizationActive()) {
                return false;
            }
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCompletion(int status) {
                    action.run();
                }
            });
            return true;
        }

        static void checkBeforeCommit(Lease lease) {
            if (TransactionSynchronizationManager.isSynchronizationActive() && TransactionSynchronizationManager.isActualTransactionActive()) {
                TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                    @Override
                    public void beforeCommit(boolean readOnly) {
                        lease.check();
                    }
                });
            }
        }
    }

    private final Supplier<FenceClient> client;
    private final Environment environment;
    private final Map<Method, LeaseMethod> methods = new ConcurrentHashMap<>();
    private final ThreadLocal<Map<String, Held>> heldByThread = ThreadLocal.withInitial(HashMap::new);

    LeaseInterceptor(Supplier<FenceClient> client, Environment environment) {
        this.client = client;
        this.environment = environment;
    }

    @Override
    public Object invoke(MethodInvocation call) throws Throwable {
        Method target = AopUtils.getMostSpecificMethod(call.getMethod(), AopUtils.getTargetClass(call.getThis()));
        LeaseMethod method = methods.computeIfAbsent(target, key -> new LeaseMethod(key, environment));
        String name = method.name(call.getArguments());
        Map<String, Held> names = heldByThread.get();
        Held reused = names.get(name);
        if (reused != null) {
            reused.lease.check();
            return proceed(call, reused);
        }
        var held = new Held(method.request(client.get(), name).acquire(), new AtomicInteger(1));
        names.put(name, held);
        Runnable end = () -> {
            names.remove(name);
            held.leave();
        };
        try {
            return proceed(call, held);
        } finally {
            if (!HAS_TRANSACTIONS || !Transactions.runAfterCurrent(end)) {
                end.run();
            }
        }
    }

    /** The advice inside the method's transaction. It makes the commit fail if the lease is lost by then. */
    static Object guardCommit(MethodInvocation call) throws Throwable {
        if (HAS_TRANSACTIONS) {
            Transactions.checkBeforeCommit(Leases.current());
        }
        return call.proceed();
    }

    private static Object proceed(MethodInvocation call, Held held) throws Throwable {
        Lease outer = Leases.CURRENT.get();
        Leases.CURRENT.set(held.lease);
        try {
            Object result = call.proceed();
            return result instanceof CompletionStage<?> work ? holdDuring(work, call.getMethod().getReturnType(), held) : result;
        } finally {
            Leases.CURRENT.set(outer);
        }
    }

    /** The caller gets a copy, which completes after the release. Its cancellation or timeout leaves the lease to the work. */
    private static Object holdDuring(CompletionStage<?> work, Class<?> returnType, Held held) {
        var copy = new CompletableFuture<Object>();
        held.users.incrementAndGet();
        work.whenComplete((value, error) -> {
            held.leave();
            if (error == null) {
                copy.complete(value);
            } else {
                copy.completeExceptionally(error);
            }
        });
        return returnType != Object.class && returnType.isInstance(copy) ? copy : work;
    }
}
