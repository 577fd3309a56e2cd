package leasestore.ledger;

/**
 * The database is not set up for the call. The message names the remedy.
 *
 * <p>For example, the schema is missing or too old, the role lacks a privilege, or the database is not PostgreSQL. The ledger may also have
 * neither kept balances, a wallet function nor the outbox, or its wallet function may be unguarded, broken or unable to take spends. Reading a
 * balance, and paying a cost in order, need kept balances.
 */
public final class SchemaException extends LedgerException {
    private static final long serialVersionUID = 1;

    SchemaException(String message, Throwable cause) {
        super(message, cause);
    }
}
