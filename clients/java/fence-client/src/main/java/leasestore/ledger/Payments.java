package leasestore.ledger;

import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.UUID;
import java.util.function.UnaryOperator;
import leasestore.client.LeaseHeldException;
import leasestore.client.LeaseLostException;
import leasestore.ledger.PaymentResult.Outcome;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Charges each order once. It is immutable and thread-safe: each option returns a new object. */
public final class Payments {
    private static final Logger LOG = LoggerFactory.getLogger(Payments.class);

    /** The application's write to its own order row. */
    @FunctionalInterface
    public interface Recorder {
        /** Runs in the transaction that records the result. An exception rolls both back, and the next call repeats them. */
        void record(LedgerTransaction tx, Payment payment) throws SQLException;
    }

    /** The application's read of its own order row. */
    @FunctionalInterface
    public interface OrderCheck {
        /** Runs in a fenced transaction. It must return false once the order has been recorded as paid. */
        boolean awaitsPayment(LedgerTransaction tx, Payment payment) throws SQLException;
    }

    /** The last two are null unless the application sets them. */
    record Callbacks(PaymentGateway gateway, Recorder approval, Recorder decline, OrderCheck check) {}

    private final Ledger ledger;
    private final Callbacks callbacks;
    private final UnaryOperator<String> leaseName;

    Payments(Ledger ledger, PaymentGateway gateway, Recorder record) {
        this(ledger, new Callbacks(Objects.requireNonNull(gateway, "gateway"), Objects.requireNonNull(record, "record"), null, null),
            order -> "lock:order-" + order);
    }

    private Payments(Ledger ledger, Callbacks callbacks, UnaryOperator<String> leaseName) {
        this.ledger = ledger;
        this.callbacks = callbacks;
        this.leaseName = leaseName;
    }

    /** Sets the write for a declined attempt. */
    public Payments recordDecline(Recorder decline) {
        Objects.requireNonNull(decline, "decline");
        return new Payments(ledger, new Callbacks(callbacks.gateway, callbacks.approval, decline, callbacks.check), leaseName);
    }

    /** Charges only orders that pass the check. An order that passes it although an operator has judged it approved is recorded as paid. */
    public Payments awaitsPayment(OrderCheck check) {
        Objects.requireNonNull(check, "check");
        return new Payments(ledger, new Callbacks(callbacks.gateway, callbacks.approval, callbacks.decline, check), leaseName);
    }

    /** Derives the lease's name from the canonical order id. The default is {@code lock:order-ID}. An order must always get the same name. */
    public Payments leaseName(UnaryOperator<String> name) {
        return new Payments(ledger, callbacks, Objects.requireNonNull(name, "name"));
    }

    /**
     * Charges the order unless it is paid, continuing an earlier worker's attempt if there is one. It is safe to repeat
     * after any exception.
     *
     * @throws IllegalStateException if this thread has an open transaction
     * @throws ConflictException if the order's active attempt has another amount, currency or lease name
     * @throws LeaseLostException if the lease was lost before the charge
     * @throws StaleTokenException if a later holder has taken over
     */
    public PaymentResult pay(String order, String currency, long amount) {
        refuseInTransaction();
        return run(ledger, new Payment(order, currency, amount, null));
    }

    /** Like {@link #pay(String, String, long)}. */
    public PaymentResult pay(long order, String currency, long amount) {
        return pay(Long.toString(order), currency, amount);
    }

    /** Like {@link #pay(String, String, long)}. */
    public PaymentResult pay(UUID order, String currency, long amount) {
        return pay(order.toString(), currency, amount);
    }

    /**
     * Continues the unresolved attempts of at least this age, and returns a result for each. It neither starts an attempt
     * nor waits for a lease. A failure is logged, and does not stop the other attempts; an interrupt does.
     */
    public List<PaymentResult> finishAbandoned(Duration olderThan) {
        refuseInTransaction();
        var results = new ArrayList<PaymentResult>();
        for (UnresolvedPayment attempt : ledger.unresolvedPayments(olderThan)) {
            if (Thread.currentThread().isInterrupted()) {
                break;
            }
            results.add(finish(attempt));
        }
        return results;
    }

    private PaymentResult finish(UnresolvedPayment attempt) {
        Payment payment = attempt.payment();
        try {
            if (!nameOf(payment).equals(attempt.resource())) {
                return new PaymentResult(payment.order(), Outcome.FOREIGN, payment.attemptId(), false, null);
            }
            return run(ledger.waitUpTo(Duration.ZERO), payment);
        } catch (LeaseHeldException held) {
            return new PaymentResult(payment.order(), Outcome.HELD, payment.attemptId(), false, null);
        } catch (RuntimeException error) {
            LOG.warn("cannot finish the payment of order {}", payment.order(), error);
            return new PaymentResult(payment.order(), Outcome.ERROR, payment.attemptId(), false, error);
        }
    }

    private PaymentResult run(Ledger leasing, Payment payment) {
        try (ThreadLeases.Use use = leasing.take(List.of(nameOf(payment)))) {
            return new PaymentRun(leasing, use.lease(), callbacks, payment).run();
        }
    }

    private String nameOf(Payment payment) {
        return leaseName.apply(OrderIds.canonical(payment.order()));
    }

    private void refuseInTransaction() {
        if (ledger.isInTransaction()) {
            throw new IllegalStateException("a payment cannot run inside a transaction, because its attempt must be committed before the charge; "
                + "call it from code that is not @Transactional, and write the order row in the record callback");
        }
    }
}
