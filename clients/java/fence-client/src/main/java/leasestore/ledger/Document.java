package leasestore.ledger;

import java.sql.Array;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.function.Function;

/** A result of {@code ledger_call}. The server returns a row for each field, so that the client needs no JSON parser. */
final class Document {
    private static final String FIELDS = "jsonb_each(nullif(ledger_call(?::jsonb), 'null')) field";
    private static final String OBJECTS = "WHEN 'object' THEN ARRAY(SELECT ARRAY[member.key, member.value] FROM jsonb_each_text(field.value) member)";
    private static final String LISTS = " WHEN 'array' THEN ARRAY(SELECT jsonb_array_elements_text(field.value))";

    private final Map<String, String> texts = new HashMap<>();
    /** The elements of each list, and the pairs of each object. */
    private final Map<String, Object[]> members = new HashMap<>();

    /** Reads all rows, or throws their refusal. */
    private Document(ResultSet row) throws SQLException {
        do {
            texts.put(row.getString("key"), row.getString("text"));
            Array array = row.getArray("members");
            if (array != null) {
                members.put(row.getString("key"), (Object[]) array.getArray());
            }
        } while (row.next());
        if (texts.containsKey("error_code")) {
            throw new SqlErrors.Refusal(text("error_message"), text("error_code"), text("error_constraint"));
        }
    }

    /** It returns no document if there is no such event. */
    static Call<Document> ofRead(JsonObject request) {
        return call(request, OBJECTS);
    }

    static Call<Document> ofRefund(JsonObject request) {
        return call(request, OBJECTS + LISTS);
    }

    /** The server plans each branch at every call, so a read has only the one that it needs. */
    private static Call<Document> call(JsonObject request, String branches) {
        String columns = "key, value #>> '{}' AS text, CASE jsonb_typeof(value) " + branches + " END AS members";
        return new Call<>(columns, FIELDS, Document::new, request.toString());
    }

    String text(String field) {
        return texts.get(field);
    }

    Long number(String field) {
        return text(field) == null ? null : Long.valueOf(text(field));
    }

    Instant time(String field) {
        return text(field) == null ? null : Instant.ofEpochMilli(number(field));
    }

    <C extends Enum<C>> C constant(Class<C> type, String field) {
        return text(field) == null ? null : Enum.valueOf(type, text(field).toUpperCase(Locale.ROOT));
    }

    Delivery delivery() {
        return constant(Delivery.class, "delivery");
    }

    Map<String, Long> amounts(String field) {
        return RewardCalls.map(members.getOrDefault(field, new Object[0]), Long::valueOf);
    }

    Map<String, String> metadata() {
        return RewardCalls.map(members.get("metadata"), Function.identity());
    }

    List<String> events() {
        return List.of((String[]) members.get("events"));
    }
}
