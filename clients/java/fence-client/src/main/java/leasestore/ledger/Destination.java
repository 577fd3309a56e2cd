package leasestore.ledger;

import java.sql.Connection;
import java.sql.SQLException;

/** The owner's calls that choose where a ledger's entries go. */
final class Destination {
    private Destination() {}

    /** It has no timeout, because it reads every entry after an import. {@code pending} is that of the SQL function, or null. */
    static String keepBalances(Connection connection, Schema schema, String pending) {
        return choose(connection, schema, "ledger_keep_balances(CAST(? AS text))", pending);
    }

    static String useOutbox(Connection connection, Schema schema) {
        return choose(connection, schema, "ledger_use_outbox()");
    }

    private static String choose(Connection connection, Schema schema, String call, Object... arguments) {
        try {
            return Jdbc.text(connection, "SELECT " + schema.quoted() + "." + call, arguments);
        } catch (SQLException error) {
            String message = SqlErrors.message(error);
            boolean isRefused = "55000".equals(error.getSQLState()) || message.startsWith("only the owner");
            throw isRefused ? new SchemaException(message, error) : schema.translate(error, null);
        }
    }
}
