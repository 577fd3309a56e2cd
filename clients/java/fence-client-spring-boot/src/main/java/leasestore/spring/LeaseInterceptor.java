package leasestore.spring;

import java.lang.reflect.Method;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import leasestore.client.FenceClient;
import leasestore.client.Lease;
import leasestore.client.LeaseException;
import leasestore.client.LeaseHeldException;
import leasestore.ledger.PendingLease;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.core.env.Environment;

/** Implements {@link WithLease}. */
final class LeaseInterceptor implements MethodInterceptor, SmartInitializingSingleton {
    /** The advice inside the method's transaction. It checks that commit even if {@link CommitCheck} cannot reach the manager. */
    static final MethodInterceptor GUARD_COMMIT = LeaseInterceptor::guardCommit;

    private final Supplier<FenceClient> client;
    private final ObjectProvider<LeaseMeters> meterBeans;
    private final Environment environment;
    private final Map<Method, LeaseMethod> methods = new ConcurrentHashMap<>();
    private volatile LeaseMeters meters = LeaseMeters.NONE;

    LeaseInterceptor(Supplier<FenceClient> client, ObjectProvider<LeaseMeters> meterBeans, Environment environment) {
        this.client = client;
        this.meterBeans = meterBeans;
        this.environment = environment;
    }

    /** An interceptor is created too early to depend on ordinary beans. */
    @Override
    public void afterSingletonsInstantiated() {
        meters = meterBeans.getIfAvailable(() -> LeaseMeters.NONE);
    }

    LeaseMethod parse(Method method) {
        return methods.computeIfAbsent(method, key -> new LeaseMethod(key, environment));
    }

    @Override
    public Object invoke(MethodInvocation call) throws Throwable {
        LeaseMethod method = parse(AopUtils.getMostSpecificMethod(call.getMethod(), AopUtils.getTargetClass(call.getThis())));
        var key = new HeldLease.Key(client.get(), method.name(call.getArguments()));
        Map<HeldLease.Key, HeldLease> leases = HeldLease.BY_THREAD.get();
        HeldLease reused = leases.get(key);
        if (reused != null) {
            reused.lease.check();
            return proceed(call, method, reused);
        }
        if (Libraries.JPA) {
            PersistenceContexts.warnIfOpen(method);
        }
        if (Libraries.TRANSACTIONS && method.canAcquireAgain() && TransactionalCall.applies(call)) {
            return new TransactionalCall(method, key, wait -> acquire(method, key, wait)).run(call);
        }
        HeldLease held = acquire(method, key, method.wait);
        if (held == null) {
            return Results.skipped(call.getMethod().getReturnType());
        }
        leases.put(key, held);
        Runnable end = () -> {
            leases.remove(key);
            held.leave();
        };
        try {
            return proceed(call, method, held);
        } finally {
            if (!Libraries.TRANSACTIONS || !Transactions.runAfterCurrent(end)) {
                end.run();
            }
        }
    }

    private static Object guardCommit(MethodInvocation call) throws Throwable {
        if (Libraries.TRANSACTIONS) {
            TransactionalCall.transactionBegan(call);
            Transactions.checkBeforeCommit(Leases.CURRENT.get());
        }
        return call.proceed();
    }

    /** Returns null if the call is to be skipped. */
    private HeldLease acquire(LeaseMethod method, HeldLease.Key key, Duration wait) {
        Supplier<Lease> acquire = () -> method.request(key.client(), key.name(), wait).acquire();
        long start = System.nanoTime();
        Lease lease;
        try {
            lease = Libraries.TRANSACTIONS && Transactions.mayHoldConnection() ? PendingLease.acquireWithConnection(acquire) : acquire.get();
        } catch (LeaseHeldException held) {
            meters.acquireEnded(method, method.skipIfHeld ? "skipped" : "held", start);
            if (method.skipIfHeld) {
                return null;
            }
            throw held;
        } catch (LeaseException error) {
            meters.acquireEnded(method, "error", start);
            throw error;
        }
        try {
            meters.acquireEnded(method, "granted", start);
            return new HeldLease(lease, meters.holdStarted(method, lease));
        } catch (RuntimeException error) {
            lease.close();
            throw error;
        }
    }

    private static Object proceed(MethodInvocation call, LeaseMethod method, HeldLease held) throws Throwable {
        Lease outer = Leases.CURRENT.get();
        Leases.CURRENT.set(held.lease);
        try {
            return Results.holdDuring(call.proceed(), call.getMethod().getReturnType(), method, held);
        } finally {
            Leases.CURRENT.set(outer);
        }
    }
}
