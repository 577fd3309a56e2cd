package leasestore.ledger;

import static leasestore.ledger.Jdbc.constant;

import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Locale;

/** The queries of the deprecated calls in which the application chooses each step of a payment. */
@Deprecated
final class CompatPaymentCalls {
    private CompatPaymentCalls() {}

    static PaymentStart start(LedgerTransaction tx, Payment payment) {
        return tx.call("ledger_payment_start(?, ?, ?::text, ?, ?, ?)",
            row -> new PaymentStart(constant(PaymentStart.Outcome.class, row, "outcome"), row.getString("attempt_id"),
                constant(PaymentStatus.class, row, "status"), row.getString("note"), row.getBoolean("contradicted"), row.getString("stale_approval")),
            tx.lease().name(), tx.lease().token(),
            LedgerTransaction.complete(payment.order()), payment.currency(), payment.amount(), payment.attemptId()).get(0);
    }

    static PaymentReport report(LedgerTransaction tx, String attemptId, GatewayResult result) {
        return tx.call("ledger_payment_report_only(?, ?, ?::text, ?, ?)",
            row -> new PaymentReport(constant(PaymentReport.Outcome.class, row, "outcome"), constant(PaymentStatus.class, row, "status"),
                row.getBoolean("changed"), row.getBoolean("contradicted")),
            tx.lease().name(), tx.lease().token(), attemptId, result.status().name().toLowerCase(Locale.ROOT), result.note()).get(0);
    }

    static List<UnresolvedPayment> unresolved(LedgerTransaction tx, Duration olderThan) {
        return tx.call("ledger_unresolved_payments(? * interval '1 millisecond')",
            row -> new UnresolvedPayment(
                new Payment(row.getString("order_id"), row.getString("currency"), row.getLong("amount"), row.getString("attempt_id")),
                row.getString("resource"), constant(PaymentStatus.class, row, "status"), Instant.ofEpochMilli(row.getLong("started_at_ms"))),
            olderThan.toMillis());
    }
}
