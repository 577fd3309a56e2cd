package leasestore.ledger;

import java.beans.Transient;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Duration;

/**
 * A payment attempt, as the ledger stores it.
 *
 * @param attemptId the gateway's idempotency key
 * @param kind the kind of order, or null
 * @param gateway null if an earlier release started the attempt without one
 * @param reference the gateway's own id, or null until a reply or a webhook has given it
 * @param data what {@link Checkout#pay(String, String)} was given when it started this attempt, or null. It can hold a card's token,
 *     so {@link #toString} and Jackson leave it out
 */
public record PaymentAttempt(String attemptId, String order, String kind, String currency, long amount, PaymentOutcome state,
    String gateway, String reference, @Transient String data, String note, Duration age, String leaseName) {

    /** Follows a function that returns the column {@code payment}. */
    static final String COLUMNS = ", jsonb_to_record(payment) AS attempt (attempt_id text, order_id text, kind text, currency text, "
        + "amount bigint, state text, gateway text, reference text, data text, note text, age_ms bigint, resource text, blocked boolean)";

    @Override
    public String toString() {
        return ("PaymentAttempt[attemptId=%s, order=%s, kind=%s, currency=%s, amount=%s, state=%s, gateway=%s, reference=%s, note=%s, age=%s, "
            + "leaseName=%s]").formatted(attemptId, order, kind, currency, amount, state, gateway, reference, note, age, leaseName);
    }

    /** Returns null if the row has no attempt. */
    static PaymentAttempt read(ResultSet row) throws SQLException {
        if (row.getString("attempt_id") == null) {
            return null;
        }
        return new PaymentAttempt(row.getString("attempt_id"), row.getString("order_id"), row.getString("kind"),
            row.getString("currency"), row.getLong("amount"), Jdbc.constant(PaymentOutcome.class, row.getString("state")),
            row.getString("gateway"), row.getString("reference"), row.getString("data"), row.getString("note"),
            Duration.ofMillis(row.getLong("age_ms")), row.getString("resource"));
    }

    PaymentAttempt withNote(String text) {
        return new PaymentAttempt(attemptId, order, kind, currency, amount, state, gateway, reference, data, text, age, leaseName);
    }
}
