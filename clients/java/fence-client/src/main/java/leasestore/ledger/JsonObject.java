package leasestore.ledger;

import java.util.List;
import java.util.Map;

/** Writes a JSON object. The server takes results apart, so the client needs no parser and no JSON library. */
final class JsonObject {
    private final StringBuilder members = new StringBuilder();

    static JsonObject of(Map<String, String> values) {
        var object = new JsonObject();
        values.forEach(object::put);
        return object;
    }

    /** Adds a string, an integer, a boolean or another object. A null value is left out. */
    JsonObject put(String key, Object value) {
        if (value == null) {
            return this;
        }
        appendKey(key);
        if (value instanceof String text) {
            appendString(text);
        } else {
            members.append(value);
        }
        return this;
    }

    JsonObject putStrings(String key, List<String> values) {
        appendKey(key);
        members.append('[');
        for (int i = 0; i < values.size(); i++) {
            if (i > 0) {
                members.append(',');
            }
            appendString(values.get(i));
        }
        members.append(']');
        return this;
    }

    @Override
    public String toString() {
        return "{" + members + "}";
    }

    private void appendKey(String key) {
        if (!members.isEmpty()) {
            members.append(',');
        }
        appendString(key);
        members.append(':');
    }

    private void appendString(String text) {
        members.append('"');
        char[] characters = text.toCharArray();
        int copied = 0;
        for (int i = 0; i < characters.length; i++) {
            if (characters[i] < ' ' || characters[i] == '"' || characters[i] == '\\') {
                members.append(text.substring(copied, i)).append("\\u%04x".formatted((int) characters[i]));
                copied = i + 1;
            }
        }
        members.append(text.substring(copied)).append('"');
    }
}
