package leasestore.ledger;

import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Function;
import java.util.stream.Collectors;
import leasestore.client.Lease;

/** The queries for rewards, and the conversion of their rows. */
final class RewardCalls {
    /** One request's row, which has a result, an error or neither. */
    record Reply(GrantResult result, SQLException error, int takeovers) {
        boolean isBlocked() {
            return result == null && error == null;
        }
    }

    /** A void, given how long it may wait for a lock. */
    interface Voiding {
        Call<VoidResult> waiting(Duration wait);
    }

    private static final String GRANT_COLUMNS = "outcome, claim_id, delivery, " + pairs("balances");
    private static final String VOID_COLUMNS = "outcome, reversals, delivery, problem, " + pairs("balances");

    private RewardCalls() {}

    /** Without a lease, the grant is unfenced. */
    static Call<GrantResult> grant(Grant grant, Lease lease) {
        return new Call<>(GRANT_COLUMNS, "ledger_grant(?::text, ?, ?::jsonb, resource => ?, token => ?, unfenced => ?, "
            + "source_key => ?, source_once => ?, metadata => ?::jsonb, allow_random_look => ?)",
            row -> grantResult(row, lease != null), grant.toArguments(lease));
    }

    static Call<Reply> grantMany(List<GrantQueue.Request> requests) {
        return new Call<>(GRANT_COLUMNS + ", error_code, error_message, error_constraint, takeovers", "ledger_grant_many(?::jsonb)",
            row -> reply(row, requests.get(row.getRow() - 1).fenced),
            requests.stream().map(request -> request.json).collect(Collectors.joining(",", "[", "]")));
    }

    static Voiding voidEvent(String player, String event, String reason) {
        return wait -> new Call<>(VOID_COLUMNS, "ledger_void_event(?::text, ?, ?, ? * interval '1 millisecond')", RewardCalls::voidResult,
            Text.checked("the player id", player), Text.checked("the event id", event), Text.checked("the reason", reason), wait.toMillis());
    }

    static Voiding voidSource(String sourceKey, String reason) {
        return wait -> new Call<>(VOID_COLUMNS, "ledger_void_source_key(?, ?, ? * interval '1 millisecond')", RewardCalls::voidResult,
            Text.checked("the source key", sourceKey), Text.checked("the reason", reason), wait.toMillis());
    }

    static Call<Reward> get(String player, String event) {
        return new Call<>("status, claim_id, source_key, granted_at_ms, delivery, reason, " + pairs("items") + ", " + pairs("metadata"),
            "ledger_get(?::text, ?)", RewardCalls::reward, Text.checked("the player id", player), Text.checked("the event id", event));
    }

    private static Reply reply(ResultSet row, boolean fenced) throws SQLException {
        int takeovers = row.getInt("takeovers");
        return switch (row.getString("outcome")) {
            case "blocked" -> new Reply(null, null, takeovers);
            case "refused" -> new Reply(null,
                new SqlErrors.Refusal(row.getString("error_message"), row.getString("error_code"), row.getString("error_constraint")), takeovers);
            default -> new Reply(grantResult(row, fenced), null, takeovers);
        };
    }

    private static GrantResult grantResult(ResultSet row, boolean fenced) throws SQLException {
        return new GrantResult(Jdbc.constant(GrantResult.Outcome.class, row, "outcome"), row.getObject("claim_id", Long.class),
            Jdbc.constant(Delivery.class, row, "delivery"), map(row, "balances", Long::valueOf), fenced);
    }

    private static VoidResult voidResult(ResultSet row) throws SQLException {
        return new VoidResult(Jdbc.constant(VoidResult.Outcome.class, row, "outcome"), row.getInt("reversals"),
            Jdbc.constant(Delivery.class, row, "delivery"), map(row, "balances", Long::valueOf), row.getString("problem"));
    }

    private static Reward reward(ResultSet row) throws SQLException {
        Long grantedAt = row.getObject("granted_at_ms", Long.class);
        return new Reward(Jdbc.constant(Reward.Status.class, row, "status"), row.getObject("claim_id", Long.class),
            map(row, "items", Long::valueOf), row.getString("source_key"), map(row, "metadata", Function.identity()),
            grantedAt == null ? null : Instant.ofEpochMilli(grantedAt), Jdbc.constant(Delivery.class, row, "delivery"), row.getString("reason"));
    }

    /** Selects a JSON object as an array of keys and values, which {@link #map} reads. */
    private static String pairs(String column) {
        return "ARRAY(SELECT ARRAY[key, value] FROM jsonb_each_text(" + column + ")) AS " + column;
    }

    private static <V> Map<String, V> map(ResultSet row, String column, Function<String, V> parse) throws SQLException {
        var map = new TreeMap<String, V>();
        for (Object element : (Object[]) row.getArray(column).getArray()) {
            var pair = (String[]) element;
            map.put(pair[0], parse.apply(pair[1]));
        }
        return Collections.unmodifiableMap(map);
    }
}
