package leasestore.ledger;

import java.sql.SQLException;
import java.util.Objects;

/** A ledger call failed. The subclasses cover the ledger's refusals. This class itself wraps any other {@link SQLException}. */
public class LedgerException extends RuntimeException {
    private static final long serialVersionUID = 1;

    LedgerException(String message, Throwable cause) {
        super(message, cause);
    }

    /** Returns the SQLSTATE of the cause, or null if there is none. */
    public String sqlState() {
        return SqlErrors.causes(this).map(SQLException::getSQLState).filter(Objects::nonNull).findFirst().orElse(null);
    }
}
