package leasestore.ledger;

import java.sql.SQLException;

/** The body of a transaction. Any exception rolls it back. A {@link SQLException} reaches the caller as a {@link LedgerException}. */
@FunctionalInterface
public interface LedgerWork<T, E extends Exception> {
    /** Runs in the transaction, which it must neither commit nor roll back. */
    T run(LedgerTransaction tx) throws E, SQLException;
}
