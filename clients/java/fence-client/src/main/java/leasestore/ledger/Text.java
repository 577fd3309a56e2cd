package leasestore.ledger;

import java.nio.charset.StandardCharsets;

/** Refuses text that would not reach the server unchanged. The ledger's own rules are in SQL. */
final class Text {
    /** Far above the ledger's limits. It keeps one call from delaying those that share its statement. */
    private static final int MAX_LENGTH = 65_536;

    private Text() {}

    static String checked(String what, String text) {
        if (text == null) {
            throw new IllegalArgumentException(what + " is null");
        }
        if (text.length() > MAX_LENGTH) {
            throw new IllegalArgumentException(what + " is too long: it has " + text.length() + " characters");
        }
        if (text.indexOf(0) >= 0) {
            throw new IllegalArgumentException(what + " contains NUL");
        }
        checkUnicode(what, text);
        return text;
    }

    /** The driver turns half a surrogate pair into '?', which would make two ids the same. */
    static void checkUnicode(String what, String text) {
        if (!new String(text.getBytes(StandardCharsets.UTF_8), StandardCharsets.UTF_8).equals(text)) {
            throw new IllegalArgumentException(what + " is not valid Unicode: " + text);
        }
    }
}
