package leasestore.ledger;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Optional;
import leasestore.client.UnknownOutcomeException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** A connection on which each call commits by itself, so that a paused process leaves no transaction open. */
final class Autocommit implements AutoCloseable {
    private static final Logger LOG = LoggerFactory.getLogger(Autocommit.class);
    /** Few statements are in flight, so dead connections would otherwise stop all calls for good. */
    private static final int NETWORK_TIMEOUT_MS = 30_000;

    private final Database database;
    private final Connection connection;
    private final boolean borrowed;
    private boolean changedAutoCommit;
    private boolean changedTimeout;

    /** Takes a connection from the pool, unless this thread has an idle one. */
    Autocommit(Database database) {
        this.database = database;
        try {
            Optional<Connection> idle = database.transactions.idleConnection();
            borrowed = idle.isEmpty();
            connection = borrowed ? database.transactions.dataSource().getConnection() : idle.get();
        } catch (SQLException error) {
            throw new LedgerException("cannot get a database connection: " + error.getMessage(), error);
        }
    }

    <T> List<T> run(Call<T> call) throws SQLException {
        configure();
        String sql = call.sql(database.schema(connection));
        if (!database.overridesIsolation()) {
            try {
                return Jdbc.queryUnprepared(connection, sql, call.mapper(), call.arguments());
            } catch (SQLException error) {
                if (!"25000".equals(error.getSQLState())) {
                    throw error;
                }
                database.overrideIsolation();
            }
        }
        return runAtReadCommitted(sql, call);
    }

    /** Translates the error of a call that writes. */
    static RuntimeException translate(Database database, SQLException error) {
        if (SqlErrors.sessionEnded(error)) {
            return new UnknownOutcomeException("the database connection was lost, so the call may have been applied; it is safe to repeat", error);
        }
        return database.translate(error, null);
    }

    /** A failure here must not hide a committed result. */
    @Override
    public void close() {
        try {
            if (borrowed) {
                try (connection) {
                    restore();
                }
            } else {
                restore();
            }
        } catch (SQLException error) {
            LOG.debug("cannot return the connection", error);
        }
    }

    /** The driver sends the three statements together. */
    private <T> List<T> runAtReadCommitted(String sql, Call<T> call) throws SQLException {
        try {
            return Jdbc.queryUnprepared(connection, "BEGIN ISOLATION LEVEL READ COMMITTED; " + sql + "; COMMIT", call.mapper(), call.arguments());
        } catch (SQLException error) {
            try (var statement = connection.createStatement()) {
                statement.execute("ROLLBACK");
            } catch (SQLException failure) {
                error.addSuppressed(failure);
            }
            throw error;
        }
    }

    private void configure() throws SQLException {
        if (!connection.getAutoCommit()) {
            connection.setAutoCommit(true);
            changedAutoCommit = true;
        }
        if (connection.getNetworkTimeout() == 0) {
            connection.setNetworkTimeout(Runnable::run, NETWORK_TIMEOUT_MS);
            changedTimeout = true;
        }
    }

    private void restore() throws SQLException {
        if (changedTimeout) {
            connection.setNetworkTimeout(Runnable::run, 0);
        }
        if (changedAutoCommit) {
            connection.setAutoCommit(false);
        }
    }
}
