package leasestore.spring.ledger;

import java.util.Objects;
import java.util.function.UnaryOperator;
import leasestore.spring.WithLease;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/**
 * Gives a {@link WithLease} method that uses the ledger the ledger's exceptions. After a takeover, Spring's rollback
 * fails, and that failure replaces whatever the method threw.
 */
final class FailureTranslation implements MethodInterceptor {
    /** For the latest transaction that the ledger joined in the running method. Null outside such methods. */
    private static final ThreadLocal<UnaryOperator<RuntimeException>> TRANSLATOR = new ThreadLocal<>();

    static void use(UnaryOperator<RuntimeException> translator) {
        if (TRANSLATOR.get() == null) {
            return;
        }
        TRANSLATOR.set(translator);
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCompletion(int status) {
                // A later failure of the method does not concern this transaction.
                if (status == STATUS_COMMITTED && TRANSLATOR.get() == translator) {
                    TRANSLATOR.set(UnaryOperator.identity());
                }
            }
        });
    }

    /** The errors after a failed statement are its consequences. Hibernate's find can even return null. */
    static void replaceWith(RuntimeException first) {
        UnaryOperator<RuntimeException> translator = Objects.requireNonNullElse(TRANSLATOR.get(), UnaryOperator.identity());
        use(consequence -> translator.apply(first));
    }

    @Override
    public Object invoke(MethodInvocation call) throws Throwable {
        boolean outermost = TRANSLATOR.get() == null;
        if (outermost) {
            TRANSLATOR.set(UnaryOperator.identity());
        }
        try {
            return call.proceed();
        } catch (RuntimeException error) {
            throw TRANSLATOR.get().apply(error);
        } finally {
            if (outermost) {
                TRANSLATOR.remove();
            }
        }
    }
}
