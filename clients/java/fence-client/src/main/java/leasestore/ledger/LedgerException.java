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

    /**
     * Returns whether repeating the call, or its whole transaction, can succeed without a change to the request, the balance or the setup.
     *
     * <p>It is true for {@link BlockedException}, {@link NotGrantedException}, {@link TakeoverFailedException} and, under a new lease,
     * {@link StaleTokenException}. It is false for the other subclasses. For this class itself, it is true after a connection error, a timeout,
     * a deadlock ({@code 40P01}), a lack of resources, or a write on a read-only server.
     */
    public boolean isRetryable() {
        if (this instanceof BlockedException || this instanceof StaleTokenException || this instanceof TakeoverFailedException) {
            return true;
        }
        // Without a SQLSTATE, the cause is a pool, a gateway or an interrupt.
        return getClass() == LedgerException.class && (sqlState() == null || SqlErrors.isTransient(sqlState()));
    }
}
