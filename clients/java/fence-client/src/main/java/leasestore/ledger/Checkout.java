package leasestore.ledger;

import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import leasestore.client.LeaseHeldException;
import leasestore.client.LeaseLostException;
import leasestore.client.UnknownOutcomeException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Charges each order once through one gateway. It is immutable and thread-safe: each option returns a new object. Every call
 * is safe to repeat after an exception. Those that take the order's lease refuse to run in a transaction.
 */
public final class Checkout {
    private static final Logger LOG = LoggerFactory.getLogger(Checkout.class);

    /** The application's read of its own order. */
    @FunctionalInterface
    public interface Pricer {
        /** Runs under the order's lease. Returns nothing unless the order awaits a payment. */
        Optional<Price> price(LedgerTransaction tx, String order) throws SQLException;
    }

    /** The application's write to its own order. */
    @FunctionalInterface
    public interface Recorder {
        /** Commits once for each attempt. After an exception, an approval is kept, and the next call repeats the write. */
        void record(LedgerTransaction tx, PaymentAttempt attempt) throws SQLException;
    }

    /** The decline may be null. */
    record Callbacks(Gateway gateway, Pricer pricer, Recorder approval, Recorder decline) {}

    private final Ledger ledger;
    private final Callbacks callbacks;
    private final String kind;
    /** Null for the default names. */
    private final UnaryOperator<String> leaseName;

    Checkout(Ledger ledger, Callbacks callbacks, String kind, UnaryOperator<String> leaseName) {
        this.ledger = ledger;
        this.callbacks = callbacks;
        this.kind = kind;
        this.leaseName = leaseName;
    }

    /** Sets the write for a declined or cancelled attempt. */
    public Checkout recordDecline(Recorder decline) {
        Objects.requireNonNull(decline, "decline");
        return new Checkout(ledger, new Callbacks(callbacks.gateway, callbacks.pricer, callbacks.approval, decline), kind, leaseName);
    }

    /** Separates these orders from others with the same ids, by a name such as {@code topup}. */
    public Checkout kind(String name) {
        return new Checkout(ledger, callbacks, Objects.requireNonNull(name, "name"), leaseName);
    }

    /**
     * Derives the lease's name from the canonical order id, after {@code KIND:} if there is a kind. The default is
     * {@code lock:order-ID} in the schema {@code ledger}, and {@code lock:SCHEMA:order-ID} in any other.
     */
    public Checkout leaseName(UnaryOperator<String> name) {
        return new Checkout(ledger, callbacks, kind, Objects.requireNonNull(name, "name"));
    }

    /** Returns the name of the lease that a payment takes. Use it for the order's other writes. */
    public String orderLease(String order) {
        return leaseName == null ? defaultLease(ledger.schemaName(), keyOf(order)) : leaseName.apply(keyOf(order));
    }

    /** Like {@link #pay(String, String)}, without data. */
    public CheckoutResult pay(String order) {
        return pay(order, null);
    }

    /**
     * Charges the order unless it is paid, continuing an open attempt if there is one.
     *
     * @param data stored with a new attempt, such as the token of a card; an open attempt with other data must fail
     *     or be cancelled first, and until then the result is {@linkplain CheckoutResult#blocked() blocked}
     * @throws ConflictException if the order's active attempt has another price or lease name
     * @throws LeaseLostException if the lease was lost before the charge
     * @throws StaleTokenException if a later holder has taken over
     * @throws UnknownOutcomeException if the gateway replied after its {@linkplain Gateway#replyTimeout timeout}, and that did not end the payment
     */
    public CheckoutResult pay(String order, String data) {
        return run(new PaymentRun.Request("pay", order, data, null, null, null));
    }

    /** Handles a webhook by looking its attempt up. It never charges. The attempt id and the reference may be null. */
    public CheckoutResult notify(String order, String attemptId, String reference) {
        return notifyResult(order, attemptId, new GatewayReply(null, reference, null, null));
    }

    /** Stores the result in a verified webhook, for a gateway that has no look-up. It never charges. */
    public CheckoutResult notifyResult(String order, String attemptId, GatewayReply reply) {
        return run(new PaymentRun.Request("notify", order, null, attemptId, null, Objects.requireNonNull(reply, "reply")));
    }

    /** Cancels the order's pending attempt at the gateway. It never charges. */
    public CheckoutResult cancel(String order) {
        return run(PaymentRun.Request.of("cancel", order, null));
    }

    /** Reads an order's attempts, oldest first. */
    public List<PaymentAttempt> attempts(String order) {
        return ledger.readAttempts("ledger_order_payments(?, ?)", order, kind);
    }

    /** Gives up recording a charge, as after its refund. Returns false unless the attempt was unrecorded. */
    public boolean closeUnrecorded(String attemptId, String reason) {
        var call = new Call<>("*", "ledger_payment_close(?::text, ?)", row -> row.getLong(1) == 1, attemptId, reason);
        return ledger.withoutLease(tx -> tx.call(call).get(0));
    }

    /**
     * Continues the open attempts of at least this age, and returns a result for each. It neither starts an attempt
     * nor waits for a lease. A failure is logged, and does not stop the other attempts; an interrupt does.
     * After its first hour, an unresolved attempt is left out until its next look-up is due.
     *
     * <p>It runs in the caller's thread, and so reaches the caller's tenant. A gateway call that never returns therefore stops it.
     */
    public List<CheckoutResult> finishAbandoned(Duration olderThan) {
        return sweep(olderThan, attempt -> finish(attempt, timeout -> {}));
    }

    /**
     * Like {@link #finishAbandoned(Duration)}, but no gateway call can stop it. It continues one attempt at a time in the executor. At the
     * {@linkplain Gateway#replyTimeout reply timeout}, it reports that attempt as {@link PaymentOutcome#ERROR}, and goes on to the next.
     *
     * <p>Until the stuck call returns, later calls on the same {@link Ledger} report its attempt as {@link PaymentOutcome#HELD}.
     *
     * @param executor must start another thread while one is stuck, as {@code Executors.newCachedThreadPool()} does. If the data source
     *     or the gateway needs a thread-local value, such as a tenant, the executor must pass it on
     */
    public List<CheckoutResult> finishAbandoned(Duration olderThan, ExecutorService executor) {
        Objects.requireNonNull(executor, "executor");
        return sweep(olderThan, attempt -> finishIn(executor, attempt));
    }

    private List<CheckoutResult> sweep(Duration olderThan, Function<PaymentAttempt, CheckoutResult> finish) {
        refuseInTransaction();
        long millis = Arguments.notNegative("the age", olderThan).toMillis();
        var results = new ArrayList<CheckoutResult>();
        for (PaymentAttempt attempt : ledger.readAttempts("ledger_due_payments(? * interval '1 millisecond')", millis)) {
            if (Thread.currentThread().isInterrupted()) {
                break;
            }
            CheckoutResult result = finish.apply(attempt);
            results.add(result.attempt() == null ? new CheckoutResult(result.outcome(), attempt, false, result.cause()) : result);
        }
        return results;
    }

    private CheckoutResult run(PaymentRun.Request request) {
        return run(ledger, request, timeout -> {});
    }

    private CheckoutResult run(Ledger leasing, PaymentRun.Request request, Consumer<Exception> onTimeout) {
        refuseInTransaction();
        warnOfSharedIds();
        return ledger.metrics().measure("payment." + request.intent(), CheckoutResult::outcome, () -> {
            String own = orderLease(OrderIds.complete(request.order()));
            try (ThreadLeases.Use use = leasing.take(List.of(own))) {
                return ledger.database().transactions.runCheckout(() -> new PaymentRun(leasing, use, callbacks, kind, onTimeout).run(request));
            }
        });
    }

    private static String defaultLease(String schema, String key) {
        return (schema.equals(Schema.DEFAULT.name()) ? "lock" : "lock:" + schema) + ":order-" + key;
    }

    private String keyOf(String order) {
        return (kind == null ? "" : kind + ":") + OrderIds.canonical(order);
    }

    private CheckoutResult finishIn(ExecutorService executor, PaymentAttempt attempt) {
        var result = new CompletableFuture<CheckoutResult>();
        Supplier<CheckoutResult> work = () -> finish(attempt, timeout -> result.complete(failure(attempt, timeout)));
        Future<?> task = executor.submit(() -> result.completeAsync(work, Runnable::run));
        try {
            return result.get();
        } catch (InterruptedException interrupt) {
            task.cancel(true);
            Thread.currentThread().interrupt();
            return failure(attempt, interrupt);
        } catch (ExecutionException error) {
            throw new LedgerException("cannot finish the payment of order " + attempt.order(), error.getCause());
        }
    }

    private CheckoutResult finish(PaymentAttempt attempt, Consumer<Exception> onTimeout) {
        try {
            if (!Objects.equals(kind, attempt.kind()) || !orderLease(attempt.order()).equals(attempt.leaseName())) {
                return new CheckoutResult(PaymentOutcome.FOREIGN, attempt, false, null);
            }
            return finishUnlessSwept(attempt, onTimeout);
        } catch (LeaseHeldException held) {
            return new CheckoutResult(PaymentOutcome.HELD, attempt, false, null);
        } catch (RuntimeException error) {
            LOG.warn("cannot finish the payment of order {}", attempt.order(), error);
            return failure(attempt, error);
        }
    }

    private CheckoutResult finishUnlessSwept(PaymentAttempt attempt, Consumer<Exception> onTimeout) {
        Set<String> swept = ledger.database().sweptAttempts;
        if (!swept.add(attempt.attemptId())) {
            return new CheckoutResult(PaymentOutcome.HELD, attempt, false, null);
        }
        try {
            return run(ledger.waitUpTo(Duration.ZERO), PaymentRun.Request.of("finish", attempt.order(), attempt.attemptId()), onTimeout);
        } finally {
            swept.remove(attempt.attemptId());
        }
    }

    private static CheckoutResult failure(PaymentAttempt attempt, Exception cause) {
        return new CheckoutResult(PaymentOutcome.ERROR, attempt, false, cause);
    }

    /** A lambda's class stands for its place in the source, so a checkout that is created for each request counts once. */
    private void warnOfSharedIds() {
        String gateway = callbacks.gateway.name();
        Set<Class<?>> pricers = ledger.database().pricers.computeIfAbsent(Arrays.asList(gateway, kind), key -> ConcurrentHashMap.newKeySet());
        if (pricers.add(callbacks.pricer.getClass()) && pricers.size() > 1) {
            LOG.warn("two checkouts of gateway {} have the same kind, so they take equal ids for one order; give each type of order its own kind", gateway);
        }
    }

    private void refuseInTransaction() {
        ledger.database().refuseBesideSpringTransaction();
        if (ledger.isInTransaction()) {
            throw new IllegalStateException("a payment cannot run inside a transaction, because its attempt must be committed before the charge; "
                + "call it after that transaction has committed, or move the transaction's writes into the record callback,"
                + " which commits them together");
        }
    }
}
