package leasestore.ledger;

import static leasestore.ledger.RewardCalls.pairs;

import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;
import leasestore.ledger.LedgerTransaction.RowMapper;

/** The calls of {@code ledger_call}. Each query takes the result apart, so that the client needs no JSON parser. */
final class JsonCalls {
    /** What a call is about: a source key, or if that is null, a player's event. */
    record Subject(String player, String event, String sourceKey) {
        static Subject of(String player, String event) {
            return new Subject(Text.checked("the player id", player), Text.checked("the event id", event), null);
        }

        static Subject of(String sourceKey) {
            return new Subject(null, null, Text.checked("the source key", sourceKey));
        }

        JsonObject request(String call) {
            return new JsonObject().put("call", call).put("player_id", player).put("reward_event_id", event).put("source_key", sourceKey);
        }

        @Override
        public String toString() {
            return sourceKey == null ? event + " for player " + player : "source key " + sourceKey;
        }
    }

    private static final String REFUND_FIELDS = "outcome text, player_id text, reward_event_id text, events text[], "
        + "reversals integer, delivery text, balances jsonb, owed jsonb, problem text";
    private static final String RECORD_FIELDS = "voided boolean, player_id text, reward_event_id text, claim_id bigint, items jsonb, cost jsonb, "
        + "refunded jsonb, owed jsonb, source_key text, metadata jsonb, granted_at_ms bigint, delivery text, reason text";
    /** An empty page has one row, without an id. */
    private static final String ENTRIES = " LEFT JOIN ROWS FROM (jsonb_to_recordset(entries) AS (id bigint, kind text, reward_event_id text, item text, "
        + "amount bigint, recorded_at_ms bigint, reverses bigint, reason text)) WITH ORDINALITY entry ON true ORDER BY ordinality";
    private static final String REFUSAL = "error_code, error_message, error_constraint";

    private JsonCalls() {}

    static Reversal<VoidResult> voidOf(Subject subject, String reason) {
        Map<String, String> fields = Map.of("reason", Text.checked("the reason", reason));
        return new Reversal<>("void", subject, fields, row -> new VoidResult(Jdbc.constant(VoidResult.Outcome.class, row, "outcome"),
            row.getString("player_id"), row.getString("reward_event_id"), events(row), row.getInt("reversals"), delivery(row),
            amounts(row, "balances"), amounts(row, "owed"), row.getString("problem")));
    }

    static Reversal<PartialRefundResult> refundPart(String sourceKey, long refunded, long price, String reason) {
        var fields = Map.of("refunded", Long.toString(refunded), "price", Long.toString(price), "reason", Text.checked("the reason", reason));
        return new Reversal<>("refund_part", Subject.of(sourceKey), fields, row -> new PartialRefundResult(
            Jdbc.constant(PartialRefundResult.Outcome.class, row, "outcome"), row.getString("player_id"), row.getString("reward_event_id"),
            events(row), delivery(row), amounts(row, "balances"), amounts(row, "owed"), row.getString("problem")));
    }

    static Reversal<RetryResult> retryOwed(Subject subject) {
        return new Reversal<>("retry_owed", subject, Map.of(), row -> new RetryResult(Jdbc.constant(RetryResult.Outcome.class, row, "outcome"),
            row.getString("player_id"), row.getString("reward_event_id"), events(row), row.getInt("reversals"), delivery(row),
            amounts(row, "balances"), amounts(row, "owed"), row.getString("problem")));
    }

    static <T> Call<T> refund(JsonObject request, RowMapper<T> mapper) {
        String columns = "outcome, player_id, reward_event_id, events, reversals, delivery, problem, " + pairs("balances") + ", " + pairs("owed");
        return call(request, REFUND_FIELDS, "", columns, mapper);
    }

    static <E extends Exception> Optional<Reward> get(Call.Runner<E> runner, Subject subject) throws E {
        String columns = "voided, player_id, reward_event_id, claim_id, source_key, granted_at_ms, delivery, reason, "
            + String.join(", ", pairs("items"), pairs("cost"), pairs("refunded"), pairs("owed"), pairs("metadata"));
        return runner.run(call(subject.request("get"), RECORD_FIELDS, "", columns, JsonCalls::reward)).get(0);
    }

    static <E extends Exception> long balance(Call.Runner<E> runner, String player, String item) throws E {
        JsonObject request = ofPlayer("balance", player).put("item", Text.checked("the item", item));
        return runner.run(call(request, "balance bigint", "", "balance", row -> row.getLong("balance"))).get(0);
    }

    static <E extends Exception> Map<String, Long> balances(Call.Runner<E> runner, String player) throws E {
        return runner.run(call(ofPlayer("balances", player), "balances jsonb", "", pairs("balances"), row -> amounts(row, "balances"))).get(0);
    }

    static <E extends Exception> HistoryPage history(Call.Runner<E> runner, String player, long before, int limit) throws E {
        JsonObject request = ofPlayer("history", player).put("before", before).put("limit", limit);
        var entries = new ArrayList<HistoryEntry>();
        List<Long> next = runner.run(call(request, "entries jsonb, next bigint", ENTRIES, "next, entry.*", row -> {
            if (row.getObject("id") != null) {
                entries.add(entry(row));
            }
            return row.getObject("next", Long.class);
        }));
        return new HistoryPage(entries, next.get(0));
    }

    private static JsonObject ofPlayer(String call, String player) {
        return new JsonObject().put("call", call).put("player_id", Text.checked("the player id", player));
    }

    /** Reads the result's {@code fields} as a row, adds {@code joins} to it, and selects {@code columns}. */
    private static <T> Call<T> call(JsonObject request, String fields, String joins, String columns, RowMapper<T> mapper) {
        String function = "ledger_call(?::jsonb) reply CROSS JOIN jsonb_to_record(nullif(reply, 'null')) "
            + "result (error_code text, error_message text, error_constraint text, " + fields + ")" + joins;
        return new Call<>(REFUSAL + ", " + columns, function, row -> {
            if (row.getString("error_code") != null) {
                throw RewardCalls.refusal(row);
            }
            return mapper.map(row);
        }, request.toString());
    }

    private static Optional<Reward> reward(ResultSet row) throws SQLException {
        if (row.getObject("voided") == null) {
            return Optional.empty();
        }
        Long grantedAt = row.getObject("granted_at_ms", Long.class);
        return Optional.of(new Reward(row.getBoolean("voided") ? Reward.Status.VOIDED : Reward.Status.GRANTED, row.getString("player_id"),
            row.getString("reward_event_id"), row.getObject("claim_id", Long.class), amounts(row, "items"), amounts(row, "cost"),
            amounts(row, "refunded"), amounts(row, "owed"), row.getString("source_key"), RewardCalls.map(row, "metadata", Function.identity()),
            grantedAt == null ? null : Instant.ofEpochMilli(grantedAt), delivery(row), row.getString("reason")));
    }

    private static HistoryEntry entry(ResultSet row) throws SQLException {
        return new HistoryEntry(row.getLong("id"), Jdbc.constant(EntryKind.class, row, "kind"), row.getString("reward_event_id"), row.getString("item"),
            row.getLong("amount"), Instant.ofEpochMilli(row.getLong("recorded_at_ms")), row.getObject("reverses", Long.class), row.getString("reason"));
    }

    private static List<String> events(ResultSet row) throws SQLException {
        return List.of((String[]) row.getArray("events").getArray());
    }

    static Delivery delivery(ResultSet row) throws SQLException {
        return Jdbc.constant(Delivery.class, row, "delivery");
    }

    static Map<String, Long> amounts(ResultSet row, String column) throws SQLException {
        return RewardCalls.map(row, column, Long::valueOf);
    }
}
