package leasestore.ledger;

import java.sql.SQLException;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.function.Consumer;
import leasestore.client.Lease;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** One call under an order's lease. {@code ledger_payment_step} decides each step, and this performs it. */
final class PaymentRun {
    private static final Logger LOG = LoggerFactory.getLogger(PaymentRun.class);
    private static final Map<String, String> GATEWAY_METHODS = Map.of("charge", "charge", "look_up", "status", "cancel", "cancel");

    /** All but the first two may be null. */
    record Request(String intent, String order, String data, String attemptId, String after, GatewayReply reply) {
        static Request of(String intent, String order, String attemptId) {
            return new Request(intent, order, null, attemptId, null, null);
        }

        boolean hasResult() {
            return reply != null && reply.result != null;
        }
    }

    private record Step(String name, String outcome, PaymentAttempt attempt, boolean blocked, Commit.Facts facts) {}

    private final Ledger ledger;
    private final ThreadLeases.Use use;
    private final Lease lease;
    private final Checkout.Callbacks callbacks;
    private final String kind;
    /** Runs in another thread, while the gateway's call still blocks this one. */
    private final Consumer<Exception> onTimeout;
    private Price price;
    private boolean hasCalledRecord;
    private Exception gatewayError;
    /** That of the last gateway call, if there was one. */
    private ReplyTimeout timeout;

    PaymentRun(Ledger ledger, ThreadLeases.Use use, Checkout.Callbacks callbacks, String kind, Consumer<Exception> onTimeout) {
        this.ledger = ledger;
        this.use = use;
        lease = use.lease();
        this.callbacks = callbacks;
        this.kind = kind;
        this.onTimeout = onTimeout;
    }

    CheckoutResult run(Request first) {
        Request request = first;
        while (true) {
            Step step = commit(request);
            boolean continues = GATEWAY_METHODS.containsKey(step.name) || step.name.equals("replace");
            if (timeout != null && timeout.hasPassed() && !lease.isValid() && (continues || step.outcome.equals("stale"))) {
                throw timeout.error(gatewayError);
            }
            if (step.outcome.equals("stale")) {
                throw new StaleTokenException(lease + " is stale; repeat the call to learn its result", null);
            }
            if (step.outcome.equals("missing")) {
                LOG.warn("this ledger does not have payment attempt {} of order {}, which may have been charged", request.attemptId, first.order);
            }
            if (GATEWAY_METHODS.containsKey(step.name)) {
                GatewayReply reply = ask(GATEWAY_METHODS.get(step.name), step.attempt);
                request = new Request(first.intent, first.order, first.data, step.attempt.attemptId(), step.name, reply);
            } else if (step.name.equals("replace")) {
                request = first;
            } else if (first.intent.equals("notify") && gatewayError != null) {
                throw new LedgerException("cannot look up the payment of order " + first.order + "; have the webhook sent again", gatewayError);
            } else {
                return result(step, request.reply);
            }
        }
    }

    private CheckoutResult result(Step last, GatewayReply reply) {
        var outcome = PaymentOutcome.valueOf(last.outcome.toUpperCase(Locale.ROOT));
        boolean needsBuyer = outcome == PaymentOutcome.PENDING && !last.blocked && reply != null;
        return new CheckoutResult(outcome, last.attempt, recorderOf(last) != null, gatewayError).with(last.blocked, needsBuyer ? reply.action : null);
    }

    private Step commit(Request request) {
        // A pool refuses to wait for a connection in an interrupted thread.
        boolean interrupted = request.hasResult() && (Thread.interrupted() || gatewayError instanceof InterruptedException);
        try {
            return transactOrRepeat(request);
        } catch (RuntimeException error) {
            if (hasCalledRecord || isPriceOutdated(request) && request.reply.amount != null) {
                keepApproval(request, error);
            }
            throw error;
        } finally {
            if (interrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    /** If this fails too, the attempt stays listed as unresolved. */
    private void keepApproval(Request request, RuntimeException recordError) {
        try {
            transact(request, true);
        } catch (RuntimeException error) {
            recordError.addSuppressed(error);
        }
    }

    private Step transactOrRepeat(Request request) {
        try {
            return transact(request, false);
        } catch (RuntimeException error) {
            if (request.hasResult() && SqlErrors.sessionEnded(error)) {
                return transact(request, false);
            }
            throw error;
        }
    }

    /** Commits a reply under a lost lease too, because an approval is evidence of a charge. */
    private Step transact(Request request, boolean recordFailed) {
        return ledger.under(lease).inNew(request.hasResult(), tx -> step(tx, request, recordFailed));
    }

    private Step step(LedgerTransaction tx, Request request, boolean recordFailed) throws SQLException {
        Step step = decide(tx, request, recordFailed);
        Checkout.Recorder recorder = recorderOf(step);
        if (recorder == null) {
            tx.commitFacts = step.facts;
        } else {
            hasCalledRecord = step.outcome.equals("approved");
            boolean hasWholeNote = request.hasResult() && request.reply.note != null;
            recorder.record(tx, hasWholeNote ? step.attempt.withNote(request.reply.note) : step.attempt);
        }
        return step;
    }

    private Step decide(LedgerTransaction tx, Request request, boolean recordFailed) throws SQLException {
        if (request.after == null || isPriceOutdated(request) && !recordFailed) {
            price = callbacks.pricer().price(tx, request.order).orElse(null);
        }
        return tx.call(new Call<>("*, " + Commit.Facts.COLUMNS, "ledger_payment_step(?, ?, ?::jsonb)" + PaymentAttempt.COLUMNS,
            row -> new Step(row.getString("step"), row.getString("outcome"), PaymentAttempt.read(row), row.getBoolean("blocked"), Commit.Facts.read(row)),
            lease.name(), lease.token(), json(request, recordFailed).toString())).get(0);
    }

    /** Without the lease, the order can have changed during the gateway's call. */
    private boolean isPriceOutdated(Request request) {
        return request.after != null && !lease.isValid();
    }

    private Checkout.Recorder recorderOf(Step step) {
        return switch (step.name) {
            case "record" -> callbacks.approval();
            case "decline", "replace" -> callbacks.decline();
            default -> null;
        };
    }

    private JsonObject json(Request request, boolean recordFailed) {
        JsonObject json = GatewayTerms.toJson(callbacks.gateway()).put("intent", request.intent).put("order_id", request.order).put("kind", kind)
            .put("data", request.data).put("attempt_id", request.attemptId).put("after", request.after).put("record_failed", recordFailed);
        if (price != null) {
            json.put("currency", price.currency()).put("amount", price.amount());
        }
        GatewayReply reply = request.reply;
        if (reply != null) {
            json.put("result", reply.result).put("reference", reply.reference).put("charged_amount", reply.amount).put("note", reply.note);
        }
        return json;
    }

    private GatewayReply ask(String method, PaymentAttempt attempt) {
        if (!method.equals("status")) {
            // A pause can follow this check. The late charge then has the same idempotency key as the successor's.
            lease.check();
        }
        gatewayError = null;
        timeout = new ReplyTimeout(callbacks.gateway().replyTimeout(), method, attempt.order(), use::close, onTimeout);
        try {
            return ledger.metrics().measure("gateway." + method, reply -> reply.result,
                () -> ledger.database().transactions.callGateway(() -> call(method, attempt)));
        } catch (Exception error) {
            if (timeout.hasInterrupted()) {
                throw timeout.error(error);
            }
            LOG.warn("the gateway gave no result for order {}", attempt.order(), error);
            gatewayError = error;
            return GatewayReply.unknown(null);
        } finally {
            timeout.stop();
        }
    }

    private GatewayReply call(String method, PaymentAttempt attempt) throws Exception {
        Gateway gateway = callbacks.gateway();
        GatewayReply reply = switch (method) {
            case "charge" -> gateway.charge(attempt);
            case "cancel" -> gateway.cancel(attempt);
            default -> Objects.requireNonNull(gateway.status(attempt), "status returned null").orElse(GatewayReply.ABSENT);
        };
        Objects.requireNonNull(reply, method + " returned null");
        if (reply.result.equals("refused")) {
            if (!method.equals("charge")) {
                throw new IllegalStateException(method + " returned refused, which is a reply only to charge");
            }
            LOG.warn("the gateway refused the charge of order {}: {}", attempt.order(), reply.note);
        }
        return reply;
    }
}
