package leasestore.ledger;

import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Stream;
import leasestore.client.LeaseHeldException;
import leasestore.client.StoreUnavailableException;
import leasestore.client.UnknownOutcomeException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Reports to a ledger's listeners. */
record Metrics(List<LedgerListener> listeners) {
    private static final Logger LOG = LoggerFactory.getLogger(Metrics.class);
    private static final Map<Class<?>, String> ERRORS = Map.of(
        BlockedException.class, "blocked",
        ClaimVoidedException.class, "voided",
        ConflictException.class, "conflict",
        IllegalArgumentException.class, "invalid",
        InsufficientBalanceException.class, "insufficient",
        LeaseHeldException.class, "held",
        StaleTokenException.class, "stale",
        StoreUnavailableException.class, "unavailable",
        UnknownOutcomeException.class, "unknown",
        WalletRejectedException.class, "rejected");

    interface Measured<T, E extends Exception> {
        T run() throws E;
    }

    Metrics with(LedgerListener listener) {
        return new Metrics(Stream.concat(listeners.stream(), Stream.of(listener)).toList());
    }

    <T, E extends Exception> T measure(String operation, Function<T, ?> outcomeOf, Measured<T, E> call) throws E {
        long start = System.nanoTime();
        try {
            T result = call.run();
            ended(operation, outcomeOf.apply(result), start);
            return result;
        } catch (Exception error) {
            ended(operation, ERRORS.getOrDefault(error.getClass(), "error"), start);
            throw error;
        }
    }

    GrantResult measureRequest(RewardRequest request, Supplier<GrantResult> call) {
        GrantResult result = measure(request.operation(), GrantResult::outcome, call::get);
        if (result.applied() && !result.fenced()) {
            report(LedgerListener::onUnfencedGrant);
        }
        return result;
    }

    VoidResult measureVoid(RewardCalls.Voiding voiding, Supplier<VoidResult> call) {
        VoidResult result = measure("void", VoidResult::outcome, call::get);
        if (result.delivery() == Delivery.DEAD_LETTER) {
            LOG.warn("{} left {} owed, which needs an operator: {}", voiding, result.owed(), result.problem());
            report(listener -> listener.onOwed(result.owed()));
        }
        return result;
    }

    <T, E extends Exception> T measureTransaction(Measured<T, E> call) throws E {
        return measure("transaction", result -> "completed", call);
    }

    void tookOver(int transactions) {
        if (transactions > 0) {
            report(listener -> listener.onTakeover(transactions));
        }
    }

    private void ended(String operation, Object outcome, long start) {
        report(listener -> listener.onCall(operation, outcome.toString().toLowerCase(Locale.ROOT), Duration.ofNanos(System.nanoTime() - start)));
    }

    private void report(Consumer<LedgerListener> event) {
        for (LedgerListener listener : listeners) {
            try {
                event.accept(listener);
            } catch (RuntimeException error) {
                LOG.error("a ledger listener failed", error);
            }
        }
    }
}
