package leasestore.ledger;

import static leasestore.ledger.RewardCalls.amounts;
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

/** The calls of {@code ledger_call}, and the conversion of their results. */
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

    private static final String ERROR_COLUMNS = "error_code, error_message, error_constraint, ";

    private static final String REFUND = record("outcome text, player_id text, reward_event_id text, events text[], reversals integer, "
        + "delivery text, balances jsonb, owed jsonb, problem text");
    private static final String REFUND_COLUMNS = ERROR_COLUMNS + "outcome, player_id, reward_event_id, events, reversals, delivery, "
        + pairs("balances") + ", " + pairs("owed") + ", problem";

    private static final String REWARD = record("voided boolean, player_id text, reward_event_id text, claim_id bigint, source_key text, "
        + "granted_at_ms bigint, delivery text, reason text, items jsonb, cost jsonb, refunded jsonb, owed jsonb, metadata jsonb");
    private static final String REWARD_COLUMNS = ERROR_COLUMNS + "voided, player_id, reward_event_id, claim_id, source_key, granted_at_ms, "
        + "delivery, reason, " + String.join(", ", pairs("items"), pairs("cost"), pairs("refunded"), pairs("owed"), pairs("metadata"));

    /** A row for each entry. An empty page or a refusal has one row, without an id. */
    private static final String PAGE = record("entries jsonb, next bigint")
        + " LEFT JOIN ROWS FROM (jsonb_to_recordset(entries) AS (id bigint, kind text, reward_event_id text, item text, "
        + "amount bigint, recorded_at_ms bigint, reverses bigint, reason text)) WITH ORDINALITY entry ON true ORDER BY ordinality";

    private JsonCalls() {}

    static Reversal<VoidResult> voidOf(Subject subject, String reason) {
        return new Reversal<>("void", subject, Map.of("reason", Text.checked("the reason", reason)), Refund::toVoidResult);
    }

    static Reversal<PartialRefundResult> refundPart(String sourceKey, long refunded, long price, String reason) {
        var fields = Map.of("refunded", Long.toString(refunded), "price", Long.toString(price), "reason", Text.checked("the reason", reason));
        return new Reversal<>("refund_part", Subject.of(sourceKey), fields, Refund::toPartialRefundResult);
    }

    static Reversal<RetryResult> retryOwed(Subject subject) {
        return new Reversal<>("retry_owed", subject, Map.of(), Refund::toRetryResult);
    }

    static <E extends Exception> Refund refund(Call.Runner<E> runner, JsonObject request) throws E {
        return runner.run(call(request, REFUND_COLUMNS, REFUND, JsonCalls::readRefund)).get(0);
    }

    static <E extends Exception> Optional<Reward> get(Call.Runner<E> runner, Subject subject) throws E {
        return runner.run(call(subject.request("get"), REWARD_COLUMNS, REWARD, JsonCalls::readReward)).get(0);
    }

    static <E extends Exception> long balance(Call.Runner<E> runner, String player, String item) throws E {
        JsonObject request = ofPlayer("balance", player).put("item", Text.checked("the item", item));
        return runner.run(call(request, ERROR_COLUMNS + "balance", record("balance bigint"), row -> row.getLong("balance"))).get(0);
    }

    static <E extends Exception> Map<String, Long> balances(Call.Runner<E> runner, String player) throws E {
        JsonObject request = ofPlayer("balances", player);
        String columns = ERROR_COLUMNS + pairs("balances");
        return runner.run(call(request, columns, record("balances jsonb"), row -> amounts(row.getArray("balances")))).get(0);
    }

    static <E extends Exception> HistoryPage history(Call.Runner<E> runner, String player, long before, int limit) throws E {
        JsonObject request = ofPlayer("history", player).put("before", before).put("limit", limit);
        var entries = new ArrayList<HistoryEntry>();
        List<Long> next = runner.run(call(request, ERROR_COLUMNS + "next, entry.*", PAGE, row -> {
            if (row.getObject("id") != null) {
                entries.add(readEntry(row));
            }
            return row.getObject("next", Long.class);
        }));
        return new HistoryPage(entries, next.get(0));
    }

    /** Turns the result into one row with these fields, so that the client needs no JSON parser. A missing field is null. */
    private static String record(String fields) {
        return "jsonb_to_record(nullif(ledger_call(?::jsonb), 'null')) result (error_code text, error_message text, error_constraint text, "
            + fields + ")";
    }

    /** Selects from a {@link #record}, or throws its refusal. The columns start with {@link #ERROR_COLUMNS}. */
    private static <T> Call<T> call(JsonObject request, String columns, String from, RowMapper<T> mapper) {
        return new Call<>(columns, from, row -> {
            if (row.getString(1) != null) {
                throw RewardCalls.refusal(row);
            }
            return mapper.map(row);
        }, request.toString());
    }

    private static JsonObject ofPlayer(String call, String player) {
        return new JsonObject().put("call", call).put("player_id", Text.checked("the player id", player));
    }

    /** Reads by position, because the driver would first index the names of all columns. The first three are those of an error. */
    private static Refund readRefund(ResultSet row) throws SQLException {
        return new Refund(row.getString(4), row.getString(5), row.getString(6), List.of((String[]) row.getArray(7).getArray()), row.getInt(8),
            Jdbc.constant(Delivery.class, row.getString(9)), amounts(row.getArray(10)), amounts(row.getArray(11)), row.getString(12));
    }

    /** If there is no such event, every field is missing. */
    private static Optional<Reward> readReward(ResultSet row) throws SQLException {
        if (row.getObject("voided") == null) {
            return Optional.empty();
        }
        Long grantedAt = row.getObject("granted_at_ms", Long.class);
        return Optional.of(new Reward(row.getBoolean("voided") ? Reward.Status.VOIDED : Reward.Status.GRANTED,
            row.getString("player_id"), row.getString("reward_event_id"), row.getObject("claim_id", Long.class),
            amounts(row.getArray("items")), amounts(row.getArray("cost")), amounts(row.getArray("refunded")), amounts(row.getArray("owed")),
            row.getString("source_key"), RewardCalls.map(row.getArray("metadata"), Function.identity()),
            grantedAt == null ? null : Instant.ofEpochMilli(grantedAt),
            Jdbc.constant(Delivery.class, row.getString("delivery")), row.getString("reason")));
    }

    private static HistoryEntry readEntry(ResultSet row) throws SQLException {
        return new HistoryEntry(row.getLong("id"), Jdbc.constant(EntryKind.class, row.getString("kind")), row.getString("reward_event_id"),
            row.getString("item"), row.getLong("amount"), Instant.ofEpochMilli(row.getLong("recorded_at_ms")),
            row.getObject("reverses", Long.class), row.getString("reason"));
    }
}
