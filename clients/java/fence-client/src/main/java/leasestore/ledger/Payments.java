package leasestore.ledger;

import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.UnaryOperator;
import leasestore.client.LeaseLostException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The older form of {@link Checkout}, without webhooks or pending attempts. It is immutable and thread-safe: each option returns a new object.
 *
 * @deprecated Use {@link Checkout}.
 */
@Deprecated(since = "0.5.0")
public final class Payments {
    private static final Logger LOG = LoggerFactory.getLogger(Payments.class);
    private static final AtomicBoolean WARNED = new AtomicBoolean();

    /** The application's write to its own order row. */
    @FunctionalInterface
    public interface Recorder {
        /** Runs in the transaction that records the result. After an exception, the next call repeats it. */
        void record(LedgerTransaction tx, Payment payment) throws SQLException;
    }

    /** The application's read of its own order row. */
    @FunctionalInterface
    public interface OrderCheck {
        /** Runs in a fenced transaction. It must return false once the order has been recorded as paid. */
        boolean awaitsPayment(LedgerTransaction tx, Payment payment) throws SQLException;
    }

    /** The last two are null unless the application sets them. */
    private record Callbacks(CompatGateway gateway, Recorder approval, Recorder decline, OrderCheck check) {}

    private final Ledger ledger;
    private final Callbacks callbacks;
    private final UnaryOperator<String> leaseName;

    Payments(Ledger ledger, PaymentGateway gateway, Recorder record) {
        this(ledger, new Callbacks(new CompatGateway(Objects.requireNonNull(gateway, "gateway"), null),
            Objects.requireNonNull(record, "record"), null, null), order -> "lock:order-" + order);
    }

    private Payments(Ledger ledger, Callbacks callbacks, UnaryOperator<String> leaseName) {
        this.ledger = ledger;
        this.callbacks = callbacks;
        this.leaseName = leaseName;
    }

    /** States how long the gateway remembers an idempotency key. Without it, a charge can be resent at any age. */
    public Payments keyLifetime(Duration lifetime) {
        var gateway = new CompatGateway(callbacks.gateway.calls(), Ledger.notNegative("the key lifetime", lifetime));
        return new Payments(ledger, new Callbacks(gateway, callbacks.approval, callbacks.decline, callbacks.check), leaseName);
    }

    /** Sets the write for a declined attempt. */
    public Payments recordDecline(Recorder decline) {
        Objects.requireNonNull(decline, "decline");
        return new Payments(ledger, new Callbacks(callbacks.gateway, callbacks.approval, decline, callbacks.check), leaseName);
    }

    /** Charges only orders that pass the check. */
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
        return resultOf(order, checkout().run(ledger, PaymentRun.Request.of("pay", order, null), new Price(currency, amount)), PaymentResult.Outcome.UNKNOWN);
    }

    /** Like {@link #pay(String, String, long)}. */
    public PaymentResult pay(long order, String currency, long amount) {
        return pay(Long.toString(order), currency, amount);
    }

    /** Like {@link #pay(String, String, long)}. */
    public PaymentResult pay(UUID order, String currency, long amount) {
        return pay(order.toString(), currency, amount);
    }

    /** Like {@link Checkout#orderLease}. */
    public String orderLease(String order) {
        return checkout().orderLease(order);
    }

    /** Like {@link Checkout#finishAbandoned}. */
    public List<PaymentResult> finishAbandoned(Duration olderThan) {
        var results = new ArrayList<PaymentResult>();
        checkout().finishAbandoned(olderThan).forEach(result -> results.add(resultOf(result.attempt().order(), result, PaymentResult.Outcome.FOREIGN)));
        return results;
    }

    private Checkout checkout() {
        if (callbacks.gateway.keyLifetime() == null && !WARNED.getAndSet(true)) {
            LOG.warn("Payments.keyLifetime is not set, so an order can be charged again after the gateway has forgotten an idempotency key");
        }
        PaymentRun.Factory runs = CompatPaymentRun.checking(callbacks.check);
        var adapted = new Checkout.Callbacks(callbacks.gateway, null, adapt(callbacks.approval), adapt(callbacks.decline), runs);
        return new Checkout(ledger, adapted, null, leaseName);
    }

    private static Checkout.Recorder adapt(Recorder recorder) {
        return recorder == null ? null : (tx, attempt) -> recorder.record(tx, Payment.of(attempt));
    }

    private static PaymentResult resultOf(String order, CheckoutResult result, PaymentResult.Outcome ifForeign) {
        PaymentResult.Outcome outcome = switch (result.outcome()) {
            case PENDING, EXPIRED, MISMATCHED -> PaymentResult.Outcome.UNKNOWN;
            case UNRECORDED -> PaymentResult.Outcome.APPROVED;
            case CLOSED -> PaymentResult.Outcome.SKIPPED;
            case FOREIGN -> ifForeign;
            default -> PaymentResult.Outcome.valueOf(result.outcome().name());
        };
        String attemptId = result.attempt() == null ? null : result.attempt().attemptId();
        return new PaymentResult(order, outcome, attemptId, result.recorded(), result.cause());
    }
}
