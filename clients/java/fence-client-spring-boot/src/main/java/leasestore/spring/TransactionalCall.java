package leasestore.spring;

import java.time.Duration;
import java.util.function.Function;
import leasestore.client.Lease;
import leasestore.ledger.HeldLease;
import leasestore.ledger.PendingLease;
import org.aopalliance.aop.Advice;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.Advisor;
import org.springframework.aop.PointcutAdvisor;
import org.springframework.aop.ProxyMethodInvocation;
import org.springframework.aop.framework.Advised;
import org.springframework.aop.support.AopUtils;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.interceptor.TransactionAspectSupport;
import org.springframework.transaction.interceptor.TransactionAttributeSource;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** One call of a {@link WithLease} method that begins a transaction. Its lease is {@linkplain PendingLease pending} until then. */
final class TransactionalCall {
    private static final String ATTRIBUTE = TransactionalCall.class.getName();

    /** Rolls the empty transaction back, so that the call waits for its lease without a connection. */
    private static final class Restart extends RuntimeException {
        private static final long serialVersionUID = 1;
    }

    private final LeaseMethod method;
    private final Function<Duration, HeldLease> acquire;

    TransactionalCall(LeaseMethod method, Function<Duration, HeldLease> acquire) {
        this.method = method;
        this.acquire = acquire;
    }

    /**
     * Returns whether the call can give up its lease: its transaction takes a new connection, and directly follows the lease. The
     * application's own advice between them might use the lease. A call that cannot start again must not have a snapshot.
     */
    static boolean applies(MethodInvocation call) {
        if (TransactionSynchronizationManager.isSynchronizationActive() || Libraries.JPA && PersistenceContexts.hasConnection()
            || !(call instanceof ProxyMethodInvocation invocation && invocation.getProxy() instanceof Advised proxy)) {
            return false;
        }
        boolean isUnderLease = false;
        boolean isTransactional = false;
        for (Advisor advisor : proxy.getAdvisors()) {
            Advice advice = advisor.getAdvice();
            if (advisor instanceof LeaseAdvisor) {
                isUnderLease |= matches(advisor, call);
            } else if (advice == LeaseInterceptor.INNERMOST) {
                return isTransactional;
            } else if (isUnderLease && !isOfThisModule(advice) && matches(advisor, call)) {
                if (!(advice instanceof TransactionInterceptor interceptor) || !canRestart() && declaresSnapshot(interceptor, call)) {
                    return false;
                }
                isTransactional = true;
            }
        }
        return false;
    }

    /** Called inside the transaction, before the method. */
    static void transactionBegan(MethodInvocation call) {
        if (call instanceof ProxyMethodInvocation invocation && invocation.getUserAttribute(ATTRIBUTE) instanceof Runnable afterConnect) {
            afterConnect.run();
        }
    }

    Object run(MethodInvocation call, LeaseInterceptor interceptor) throws Throwable {
        boolean canRestart = canRestart();
        Lease outer = Leases.CURRENT.get();
        var invocation = (ProxyMethodInvocation) call;
        try (var pending = new PendingLease<>(method.wait, this::hold, HeldLease::close)) {
            invocation.setUserAttribute(ATTRIBUTE, (Runnable) () -> begin(pending, canRestart));
            while (true) {
                pending.beforeConnect();
                try {
                    return interceptor.proceed(invocation.invocableClone(), method, pending::get);
                } catch (Restart restart) {
                    if (Libraries.JPA) {
                        PersistenceContexts.disconnect();
                    }
                }
            }
        } finally {
            // The tries of a retry library share the attributes, and the next try may not come through here.
            invocation.setUserAttribute(ATTRIBUTE, null);
            Leases.CURRENT.set(outer);
        }
    }

    private void begin(PendingLease<HeldLease> pending, boolean canRestart) {
        if (pending.tryToBegin(Transactions::readsLatest)) {
            return;
        }
        if (canRestart) {
            // The method's rules may commit after an exception.
            TransactionAspectSupport.currentTransactionStatus().setRollbackOnly();
            throw new Restart();
        }
        // The level is a default of the pool or the database. A new lease would be younger than the snapshot, so this one is reported lost.
        if (Transactions.mayHaveSnapshot()) {
            Leases.current().check();
        }
        pending.afterConnect(false);
    }

    private HeldLease hold(Duration wait) {
        HeldLease held = acquire.apply(wait);
        Leases.CURRENT.set(held.lease());
        return held;
    }

    /** Under open-in-view, a rollback would detach the entities that the request has read. */
    private static boolean canRestart() {
        return !Transactions.mayHoldConnection();
    }

    private static boolean declaresSnapshot(TransactionInterceptor interceptor, MethodInvocation call) {
        TransactionAttributeSource attributes = interceptor.getTransactionAttributeSource();
        TransactionDefinition definition = attributes.getTransactionAttribute(call.getMethod(), AopUtils.getTargetClass(call.getThis()));
        return definition != null && definition.getIsolationLevel() > TransactionDefinition.ISOLATION_READ_COMMITTED;
    }

    private static boolean isOfThisModule(Advice advice) {
        return advice.getClass().getName().startsWith("leasestore.spring.ledger.");
    }

    private static boolean matches(Advisor advisor, MethodInvocation call) {
        return !(advisor instanceof PointcutAdvisor selective)
            || selective.getPointcut().getMethodMatcher().matches(call.getMethod(), AopUtils.getTargetClass(call.getThis()));
    }
}
