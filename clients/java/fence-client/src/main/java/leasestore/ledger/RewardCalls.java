package leasestore.ledger;

import java.sql.Array;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Function;
import java.util.stream.Collectors;
import leasestore.client.Lease;

/** The queries for grants and spends, and the conversion of their rows. */
final class RewardCalls {
    /** One request's row, which has a result, an error or neither. A request without a row has the error of its statement. */
    record Reply(RequestResult result, SQLException error, int takeovers) {}

    private static final String OUTCOME_COLUMNS = "outcome, delivery, error_code, error_message, error_constraint, ";
    private static final String GRANT_COLUMNS = OUTCOME_COLUMNS + "claim_id, takeovers, " + pairs("balances");
    /** For an ordered cost, the functions nest the balances and the split. An item named "split" has a string instead. */
    private static final String NESTED_COLUMNS = OUTCOME_COLUMNS + "claim_id, takeovers, "
        + pairs("CASE jsonb_typeof(balances -> 'split') WHEN 'object' THEN nullif(balances -> 'balances', 'null') ELSE balances END", "balances")
        + ", " + pairs("CASE jsonb_typeof(balances -> 'split') WHEN 'object' THEN balances -> 'split' END", "split");

    private RewardCalls() {}

    /** A grant or spend in a transaction. Without a lease, it is unfenced. */
    static Call<RequestResult> apply(RewardRequest reward, Lease lease) {
        var request = new GrantQueue.Request(reward, lease, 0);
        return new Call<>(request.hasOrderedCost ? NESTED_COLUMNS : GRANT_COLUMNS, "ledger_try_grant(?::jsonb)",
            row -> requestResult(row, request), request.json);
    }

    static Call<Reply> grantMany(List<GrantQueue.Request> requests) {
        String columns = requests.stream().anyMatch(request -> request.hasOrderedCost) ? NESTED_COLUMNS : GRANT_COLUMNS;
        return new Call<>(columns, "ledger_grant_many(?::jsonb)",
            row -> reply(row, requests.get(row.getRow() - 1)),
            requests.stream().map(request -> request.json).collect(Collectors.joining(",", "[", "]")));
    }

    private static Reply reply(ResultSet row, GrantQueue.Request request) throws SQLException {
        int takeovers = row.getInt("takeovers");
        return switch (row.getString("outcome")) {
            case "blocked" -> new Reply(null, null, takeovers);
            case "refused" -> new Reply(null, refusal(row), takeovers);
            default -> new Reply(requestResult(row, request), null, takeovers);
        };
    }

    /** A refusal has stored nothing, and has left the transaction usable. */
    static SqlErrors.Refusal refusal(ResultSet row) throws SQLException {
        return new SqlErrors.Refusal(row.getString("error_message"), row.getString("error_code"), row.getString("error_constraint"));
    }

    private static RequestResult requestResult(ResultSet row, GrantQueue.Request request) throws SQLException {
        if (row.getString("outcome").equals("refused")) {
            throw refusal(row);
        }
        var grant = new GrantResult(Jdbc.constant(GrantResult.Outcome.class, row.getString("outcome")), row.getObject("claim_id", Long.class),
            Jdbc.constant(Delivery.class, row.getString("delivery")), amounts(row.getArray("balances")), request.fenced);
        return new RequestResult(grant, request.hasOrderedCost ? amounts(row.getArray("split")) : Map.of());
    }

    /** Selects a JSON object as an array of keys and values, which {@link #map} reads. An empty one is null, which the driver reads faster. */
    static String pairs(String column) {
        return pairs(column, column);
    }

    private static String pairs(String object, String column) {
        return "nullif(ARRAY(SELECT ARRAY[key, value] FROM jsonb_each_text(" + object + ")), '{}') AS " + column;
    }

    static Map<String, Long> amounts(Array pairs) throws SQLException {
        return map(pairs, Long::valueOf);
    }

    static <V> Map<String, V> map(Array pairs, Function<String, V> parse) throws SQLException {
        if (pairs == null) {
            return Collections.emptyMap();
        }
        var map = new TreeMap<String, V>();
        for (Object element : (Object[]) pairs.getArray()) {
            var pair = (String[]) element;
            map.put(pair[0], parse.apply(pair[1]));
        }
        return Collections.unmodifiableMap(map);
    }
}
