package leasestore.ledger;

import java.sql.SQLException;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.Callable;
import leasestore.client.Lease;
import leasestore.ledger.PaymentResult.Outcome;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** One payment under its lease: a transaction that starts the attempt, the gateway's calls, and a transaction that reports. */
final class PaymentRun {
    private static final Logger LOG = LoggerFactory.getLogger(PaymentRun.class);

    /** Rolls back a new attempt for an order that does not await a payment. */
    private static final class NotAwaited extends Exception {
        private static final long serialVersionUID = 1;
    }

    private final Ledger ledger;
    private final Lease lease;
    private final Payments.Callbacks callbacks;
    private Payment payment;
    private PaymentStart start;
    private boolean mayCharge;
    private Exception gatewayError;

    PaymentRun(Ledger ledger, Lease lease, Payments.Callbacks callbacks, Payment payment) {
        this.ledger = ledger;
        this.lease = lease;
        this.callbacks = callbacks;
        this.payment = payment;
    }

    PaymentResult run() {
        Optional<PaymentResult> known;
        try {
            known = ledger.under(lease).inNew(false, this::start);
        } catch (NotAwaited skipped) {
            return new PaymentResult(payment.order(), Outcome.SKIPPED, null, false, null);
        }
        return known.or(() -> askGateway().map(this::commitReport)).orElseGet(() -> result(Outcome.SKIPPED, false));
    }

    /** Returns the result if the ledger already has it. */
    private Optional<PaymentResult> start(LedgerTransaction tx) throws SQLException, NotAwaited {
        start = tx.startPayment(payment);
        if (payment.attemptId() != null && (start.status() == PaymentStatus.READY || start.status() == PaymentStatus.UNKNOWN)) {
            // Only a start without an id reveals a contradiction in another attempt of the order.
            start = tx.startPayment(payment.order(), payment.currency(), payment.amount());
        }
        payment = new Payment(payment.order(), payment.currency(), payment.amount(), start.attemptId());
        if (start.outcome() == PaymentStart.Outcome.TOO_MANY) {
            return Optional.of(result(Outcome.TOO_MANY, false));
        }
        if (start.status() == PaymentStatus.APPROVED || start.status() == PaymentStatus.FAILED) {
            return Optional.of(record(tx, start.status(), start.note(), start.contradicted(), false));
        }
        mayCharge = callbacks.check() == null || callbacks.check().awaitsPayment(tx, payment);
        if (!mayCharge && start.outcome() == PaymentStart.Outcome.STARTED) {
            throw new NotAwaited();
        }
        return Optional.empty();
    }

    /** Returns nothing if the attempt was never charged, and must not be. */
    private Optional<GatewayResult> askGateway() {
        if (start.staleApproval() != null) {
            return Optional.of(GatewayResult.approved(start.staleApproval()));
        }
        if (start.outcome() != PaymentStart.Outcome.STARTED) {
            Optional<GatewayResult> earlier = orUnknown(() -> Objects.requireNonNull(callbacks.gateway().status(payment), "status returned null"));
            if (earlier.isPresent() || !mayCharge) {
                return earlier;
            }
        }
        // A pause can follow this check. The late charge then has the same idempotency key as the successor's.
        lease.check();
        return orUnknown(() -> Optional.of(Objects.requireNonNull(callbacks.gateway().charge(payment), "charge returned null")));
    }

    private Optional<GatewayResult> orUnknown(Callable<Optional<GatewayResult>> call) {
        try {
            return call.call();
        } catch (Exception error) {
            LOG.warn("the gateway gave no result for order {}", payment.order(), error);
            gatewayError = error;
            return Optional.of(GatewayResult.unknown(error.getClass().getName()));
        }
    }

    /** Commits under a lost lease too, because an approval is evidence of a charge. */
    private PaymentResult commitReport(GatewayResult answer) {
        // A pool refuses to wait for a connection in an interrupted thread.
        boolean interrupted = Thread.interrupted() || gatewayError instanceof InterruptedException;
        Optional<PaymentResult> reported;
        try {
            reported = report(answer);
        } catch (RuntimeException error) {
            if (!SqlErrors.sessionEnded(error)) {
                throw error;
            }
            reported = report(answer);
        } finally {
            if (interrupted) {
                Thread.currentThread().interrupt();
            }
        }
        return reported.orElseThrow(() -> new StaleTokenException(lease + " is stale; pay the order again to learn its result", null));
    }

    /** Returns nothing if the token is stale. */
    private Optional<PaymentResult> report(GatewayResult answer) {
        return ledger.under(lease).inNew(true, tx -> {
            PaymentReport report = tx.reportPayment(payment.attemptId(), answer);
            if (report.outcome() == PaymentReport.Outcome.STALE) {
                return Optional.empty();
            }
            return Optional.of(record(tx, report.status(), answer.note(), report.contradicted(), report.changed()));
        });
    }

    /** Brings the application's order row up to date. */
    private PaymentResult record(LedgerTransaction tx, PaymentStatus status, String note, boolean contradicted, boolean changed) throws SQLException {
        if (contradicted) {
            return result(Outcome.CONTRADICTED, false);
        }
        if (status == PaymentStatus.APPROVED) {
            // An operator's judgement approves an attempt without changing the order row.
            boolean due = changed || (callbacks.check() != null && callbacks.check().awaitsPayment(tx, payment));
            if (due) {
                callbacks.approval().record(tx, payment.withNote(note));
            }
            return result(Outcome.APPROVED, due);
        }
        if (status == PaymentStatus.FAILED) {
            boolean due = changed && callbacks.decline() != null;
            if (due) {
                callbacks.decline().record(tx, payment.withNote(note));
            }
            return result(Outcome.FAILED, due);
        }
        return result(Outcome.UNKNOWN, false);
    }

    private PaymentResult result(Outcome outcome, boolean recorded) {
        return new PaymentResult(payment.order(), outcome, payment.attemptId(), recorded, gatewayError);
    }
}
