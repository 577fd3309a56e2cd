package leasestore.ledger;

import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.Objects;
import java.util.Optional;
import leasestore.client.Lease;
import leasestore.client.UnknownOutcomeException;
import leasestore.ledger.Driver.TransactionState;

/** Checks one transaction's commit, and tells a rollback from an unknown outcome. */
final class Commit implements Transactions.CommitWatch {
    /** What a commit needs to know of its transaction. The run is that of {@link Standby#SERVER_RUN}. */
    record Facts(long id, int backend, Long serverRun) {
        static final String COLUMNS = "txid_current() AS txid, pg_backend_pid() AS backend, " + Standby.SERVER_RUN + " AS server_run, "
            + Standby.SHOW_WARNINGS;

        static Facts read(ResultSet row) throws SQLException {
            return new Facts(row.getLong("txid"), row.getInt("backend"), row.getObject("server_run", Long.class));
        }
    }

    /** The connection was lost while a framework committed. */
    static final class LostReply extends SQLException {
        private static final long serialVersionUID = 1;

        /** The reason is null unless the server has sent one. */
        LostReply(SQLException reason) {
            super("the connection was lost or timed out", "08006", reason);
        }

        SQLException reason() {
            return getCause() instanceof SQLException ofServer ? ofServer : this;
        }
    }

    private final Database database;
    private final Connection connection;
    /** Null in a transaction without a lease. */
    private final Lease lease;
    /** PostgreSQL's id of the transaction. It is null until the commit may have been sent. */
    private Long id;
    /** The value of {@link Standby#SERVER_RUN} before the commit. */
    private Long serverRun;
    /** Unlike the pool's connection, it stays open after a commit that the server has refused. It is null until the commit may have been sent. */
    private Connection physical;
    private boolean isOwn;
    /** Null unless a fence at the start of a framework's transaction has selected them, which saves a round trip. */
    Facts earlyFacts;
    /** Null unless this commits a player's transaction. */
    TimeLimit timeLimit;
    private Runnable removeLimit = () -> {};

    Commit(Database database, Connection connection, Lease lease) {
        this.database = database;
        this.connection = connection;
        this.lease = lease;
    }

    static UnknownOutcomeException unknownOutcome(Throwable cause) {
        return new UnknownOutcomeException("the reply to COMMIT was lost, so the transaction may have been committed", cause);
    }

    /** Returns null until the commit may have been sent. */
    Long transactionId() {
        return id;
    }

    /** Prepares a commit that the ledger starts itself, and whose wait it limits. Without facts from the last statement, it selects them. */
    void prepareOwn(Facts known) throws SQLException {
        prepare(known == null ? selectFacts() : known);
        isOwn = true;
    }

    @Override
    public void beforeSend() {
        if (timeLimit != null && !timeLimit.stopWork()) {
            throw new RolledBackException("the commit was not sent", null);
        }
        try {
            // The application can have caught the error of a statement since the facts were selected.
            if (Driver.transactionState(connection) != TransactionState.OPEN) {
                prepare(selectFacts());
            } else if (!isOwn) {
                // The application can also have hidden the warning of an unconfirmed commit, which the select shows again.
                prepare(earlyFacts == null || earlyFacts.serverRun != null ? selectFacts() : earlyFacts);
            }
            physical = Objects.requireNonNullElse(Driver.connection(connection), connection);
            if (isOwn) {
                removeLimit = Jdbc.limitWaits(connection, database.callTimeout);
            }
        } catch (SQLException error) {
            throw SqlErrors.translate(error, lease);
        }
    }

    @Override
    public void afterSuccess() {
        removeLimit.run();
        database.standby.checkCommit(database, connection, serverRun);
    }

    @Override
    public Optional<UnknownOutcomeException> afterFailure() {
        if (timeLimit != null) {
            timeLimit.stopWork();
        }
        removeLimit.run();
        if (physical == null || !isLost()) {
            return Optional.empty();
        }
        SQLException reason = Driver.lastError(physical).filter(SqlErrors::sessionEnded).orElse(null);
        return Optional.of(unknownOutcome(new LostReply(reason)));
    }

    /** The driver reports success when PostgreSQL turns a COMMIT into a rollback. In such a transaction, this query fails. */
    private Facts selectFacts() {
        var tx = new LedgerTransaction(connection, database, lease);
        return tx.withCallTimeout(() -> tx.query("SELECT " + Facts.COLUMNS, Facts::read)).get(0);
    }

    private void prepare(Facts facts) throws SQLException {
        ServerPreparation.noteBackend(connection, facts.backend);
        // Not every pool clears the warnings of an earlier commit.
        connection.clearWarnings();
        serverRun = facts.serverRun;
        id = facts.id;
    }

    private boolean isLost() {
        try {
            return physical.isClosed();
        } catch (SQLException unusable) {
            return true;
        }
    }
}
