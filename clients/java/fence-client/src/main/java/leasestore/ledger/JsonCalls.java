package leasestore.ledger;

import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;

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

    /** A row for each entry. An empty page or a refusal has one row, without an id. */
    private static final String PAGE = "jsonb_to_record(ledger_call(?::jsonb)) page (entries jsonb, next bigint, error_code text, error_message text, "
        + "error_constraint text) LEFT JOIN ROWS FROM (jsonb_to_recordset(entries) AS (id bigint, kind text, reward_event_id text, item text, "
        + "amount bigint, recorded_at_ms bigint, reverses bigint, reason text)) WITH ORDINALITY entry ON true ORDER BY ordinality";

    private JsonCalls() {}

    static Reversal<VoidResult> voidOf(Subject subject, String reason) {
        return new Reversal<>("void", subject, Map.of("reason", Text.checked("the reason", reason)), json -> new VoidResult(
            json.constant(VoidResult.Outcome.class, "outcome"), json.text("player_id"), json.text("reward_event_id"), json.events(),
            json.number("reversals").intValue(), json.delivery(), json.amounts("balances"), json.amounts("owed"), json.text("problem")));
    }

    static Reversal<PartialRefundResult> refundPart(String sourceKey, long refunded, long price, String reason) {
        var fields = Map.of("refunded", Long.toString(refunded), "price", Long.toString(price), "reason", Text.checked("the reason", reason));
        return new Reversal<>("refund_part", Subject.of(sourceKey), fields, json -> new PartialRefundResult(
            json.constant(PartialRefundResult.Outcome.class, "outcome"), json.text("player_id"), json.text("reward_event_id"), json.events(),
            json.delivery(), json.amounts("balances"), json.amounts("owed"), json.text("problem")));
    }

    static Reversal<RetryResult> retryOwed(Subject subject) {
        return new Reversal<>("retry_owed", subject, Map.of(), json -> new RetryResult(
            json.constant(RetryResult.Outcome.class, "outcome"), json.text("player_id"), json.text("reward_event_id"), json.events(),
            json.number("reversals").intValue(), json.delivery(), json.amounts("balances"), json.amounts("owed"), json.text("problem")));
    }

    static <E extends Exception> Optional<Reward> get(Call.Runner<E> runner, Subject subject) throws E {
        return runner.run(Document.ofRead(subject.request("get"))).stream().findFirst().map(json -> new Reward(
            json.text("voided").equals("true") ? Reward.Status.VOIDED : Reward.Status.GRANTED, json.text("player_id"), json.text("reward_event_id"),
            json.number("claim_id"), json.amounts("items"), json.amounts("cost"), json.amounts("refunded"), json.amounts("owed"),
            json.text("source_key"), json.metadata(), json.time("granted_at_ms"), json.delivery(), json.text("reason")));
    }

    static <E extends Exception> long balance(Call.Runner<E> runner, String player, String item) throws E {
        JsonObject request = ofPlayer("balance", player).put("item", Text.checked("the item", item));
        return runner.run(Document.ofRead(request)).get(0).number("balance");
    }

    static <E extends Exception> Map<String, Long> balances(Call.Runner<E> runner, String player) throws E {
        return runner.run(Document.ofRead(ofPlayer("balances", player))).get(0).amounts("balances");
    }

    static <E extends Exception> HistoryPage history(Call.Runner<E> runner, String player, long before, int limit) throws E {
        JsonObject request = ofPlayer("history", player).put("before", before).put("limit", limit);
        var entries = new ArrayList<HistoryEntry>();
        List<Long> next = runner.run(new Call<>("error_code, error_message, error_constraint, next, entry.*", PAGE, row -> {
            if (row.getString("error_code") != null) {
                throw RewardCalls.refusal(row);
            } else if (row.getObject("id") != null) {
                entries.add(entry(row));
            }
            return row.getObject("next", Long.class);
        }, request.toString()));
        return new HistoryPage(entries, next.get(0));
    }

    private static JsonObject ofPlayer(String call, String player) {
        return new JsonObject().put("call", call).put("player_id", Text.checked("the player id", player));
    }

    private static HistoryEntry entry(ResultSet row) throws SQLException {
        return new HistoryEntry(row.getLong("id"), Jdbc.constant(EntryKind.class, row, "kind"), row.getString("reward_event_id"), row.getString("item"),
            row.getLong("amount"), Instant.ofEpochMilli(row.getLong("recorded_at_ms")), row.getObject("reverses", Long.class), row.getString("reason"));
    }
}
