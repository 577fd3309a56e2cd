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
import leasestore.ledger.HeldLease;
import leasestore.ledger.PendingLease;
import leasestore.ledger.Transactions.Check;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.ProxyMethodInvocation;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.core.env.Environment;

/** Implements {@link WithLease}. */
final class LeaseInterceptor implements MethodInterceptor, SmartInitializingSingleton {
    /**
     * The advice inside the method's transaction. It checks that commit even if {@link CommitCheck} cannot reach the manager. It also sees
     * the method's own result, which advice such as a time limiter replaces with one that can complete earlier.
     */
    static final MethodInterceptor INNERMOST = LeaseInterceptor::runMethod;

    /** An attribute of the invocation, because advice can move the method to another thread. The caller is null without spring-tx. */
    private record Running(LeaseMethod method, Supplier<HeldLease> held, LeaseCaller caller, DefaultFences fences) {}

    private final Supplier<FenceClient> client;
    private final ObjectProvider<LeaseMeters> meterBeans;
    private final Supplier<DefaultFences> fences;
    private final Environment environment;
    private final Map<Method, LeaseMethod> methods = new ConcurrentHashMap<>();
    private volatile LeaseMeters meters = LeaseMeters.NONE;

    LeaseInterceptor(Supplier<FenceClient> client, ObjectProvider<LeaseMeters> meterBeans, Supplier<DefaultFences> fences, Environment environment) {
        this.client = client;
        this.meterBeans = meterBeans;
        this.fences = fences;
        this.environment = environment;
    }

    /** An interceptor is created too early to depend on ordinary beans. */
    @Override
    public void afterSingletonsInstantiated() {
        meters = meterBeans.getIfAvailable(() -> LeaseMeters.NONE);
        // At shutdown, it would be too late to create this bean.
        fences.get();
    }

    LeaseMethod parse(Method method) {
        return methods.computeIfAbsent(method, key -> new LeaseMethod(key, environment));
    }

    @Override
    public Object invoke(MethodInvocation call) throws Throwable {
        LeaseMethod method = parse(AopUtils.getMostSpecificMethod(call.getMethod(), AopUtils.getTargetClass(call.getThis())));
        String name = method.name(call.getArguments());
        HeldLease reused = HeldLease.find(client.get(), name).orElse(null);
        if (reused != null) {
            reused.lease().check();
            reused.checkReuse(method::refuse);
            return proceed(call, method, () -> reused);
        }
        if (Libraries.TRANSACTIONS && method.canAcquireAgain() && TransactionalCall.applies(call)) {
            return new TransactionalCall(method, wait -> acquire(method, name, wait)).run(call, this);
        }
        HeldLease held = acquire(method, name, method.wait);
        if (held == null) {
            return Results.skipped(call.getMethod().getReturnType());
        }
        try {
            return proceed(call, method, () -> held);
        } finally {
            if (!Libraries.TRANSACTIONS || !Transactions.runAfterCurrent(held::close)) {
                held.close();
            }
        }
    }

    /** Runs the inner advice and the method. Until the method begins, {@link TransactionalCall} can replace its lease. */
    Object proceed(MethodInvocation call, LeaseMethod method, Supplier<HeldLease> held) throws Throwable {
        LeaseCaller caller = Libraries.TRANSACTIONS ? new LeaseCaller(method.allowsEarlierReads, false) : null;
        ((ProxyMethodInvocation) call).setUserAttribute(Running.class.getName(), new Running(method, held, caller, fences.get()));
        Lease outerLease = Leases.CURRENT.get();
        Leases.CURRENT.set(held.get().lease());
        try {
            Object result = call.proceed();
            return Results.holdDuring(result, call.getMethod().getReturnType(), held.get());
        } finally {
            Leases.CURRENT.set(outerLease);
        }
    }

    private static Object runMethod(MethodInvocation call) throws Throwable {
        if (!(((ProxyMethodInvocation) call).getUserAttribute(Running.class.getName()) instanceof Running running)) {
            return call.proceed();
        }
        if (Libraries.TRANSACTIONS) {
            TransactionalCall.transactionBegan(call);
        }
        HeldLease held = running.held.get();
        held.join();
        try {
            Object result = Libraries.TRANSACTIONS ? runChecked(call, running, held) : call.proceed();
            Results.check(result, running.method);
            return Results.holdDuring(result, call.getMethod().getReturnType(), held);
        } finally {
            held.leave();
        }
    }

    private static Object runChecked(MethodInvocation call, Running running, HeldLease held) throws Throwable {
        if (held instanceof MethodLease own) {
            Transactions.checkBeforeCommit(own);
        } else if (running.caller.isSuspended()) {
            throw running.method.refuse("the ledger holds " + held.lease().name() + " for a suspended transaction, whose locks this method would"
                + " wait for. Call it after that transaction, or let it join that transaction, with the propagation REQUIRED");
        }
        Check check = running.caller.enter(held.lease(), held);
        try (check) {
            return running.method.isFenced ? running.fences.proceed(call, held, running.caller.isJoined()) : call.proceed();
        }
    }

    /** Returns null if the call is to be skipped. */
    private HeldLease acquire(LeaseMethod method, String name, Duration wait) {
        Supplier<Lease> acquire = () -> method.request(client.get(), name, wait).acquire();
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
            var held = new MethodLease(client.get(), lease, meters.holdStarted(method, lease));
            held.open();
            return held;
        } catch (RuntimeException error) {
            lease.close();
            throw error;
        }
    }
}
