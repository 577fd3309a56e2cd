package leasestore.spring;

import java.util.ArrayList;
import java.util.List;
import java.util.function.Supplier;
import leasestore.ledger.HeldLease;
import leasestore.ledger.Ledger;
import org.aopalliance.intercept.MethodInvocation;

/** Fences the transactions that {@link WithLease} methods begin, in the application's ledgers. It is for this module's own use. */
public record DefaultFences(Supplier<List<Ledger>> ledgers) {
    /** One for each running method, in the order of their leases. */
    private static final ThreadLocal<List<Runnable>> FENCES = ThreadLocal.withInitial(ArrayList::new);

    /** Fences a transaction that has begun inside such methods. */
    public static void transactionBegan() {
        FENCES.get().forEach(Runnable::run);
    }

    /** Runs the method, after its own transaction has begun. */
    Object proceed(MethodInvocation call, HeldLease held, boolean isJoined) throws Throwable {
        List<Ledger> configured = ledgers.get();
        Runnable fence = () -> {
            if (!held.lease().isReleased() && !(held instanceof MethodLease own && !own.checksCommits)) {
                configured.forEach(ledger -> ledger.fenceByDefault(held));
            }
        };
        if (!isJoined) {
            fence.run();
        }
        FENCES.get().add(fence);
        try {
            return call.proceed();
        } finally {
            FENCES.get().remove(fence);
        }
    }
}
