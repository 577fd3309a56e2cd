package leasestore.ledger;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import leasestore.ledger.LedgerTransaction.RowMapper;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Helpers for connections, parameters and rows. */
final class Jdbc {
    interface Work<T> {
        T run() throws SQLException;
    }

    interface Query<T> {
        T run(String sql) throws SQLException;
    }

    private static final Logger LOG = LoggerFactory.getLogger(Jdbc.class);

    private Jdbc() {}

    /**
     * Runs statements of which one returns rows. They are not prepared on the server, which a pooler may not support.
     *
     * @throws Standby.Unconfirmed if they committed without their synchronous standby
     */
    static <T> List<T> queryUnprepared(Connection connection, String sql, RowMapper<T> mapper, Object... parameters) throws SQLException {
        try (var statement = connection.prepareStatement(sql)) {
            ServerPreparation.disable(statement);
            bind(statement, parameters);
            return execute(statement, mapper);
        }
    }

    /** Like {@link #queryUnprepared}, for a statement with its parameters. */
    static <T> List<T> execute(PreparedStatement statement, RowMapper<T> mapper) throws SQLException {
        boolean hasRows = statement.execute();
        Standby.checkWarnings(statement.getWarnings());
        while (!hasRows && statement.getUpdateCount() >= 0) {
            hasRows = statement.getMoreResults();
        }
        return rows(statement.getResultSet(), mapper);
    }

    /** Runs a read so that its error does not fail an open transaction. The savepoint shares the read's round trip. */
    static <T> T inSavepoint(Connection connection, String sql, Query<T> query) throws SQLException {
        if (connection.getAutoCommit()) {
            return query.run(sql);
        }
        try {
            return query.run("SAVEPOINT ledger_read; " + sql + "; RELEASE ledger_read");
        } catch (SqlErrors.Refusal released) {
            throw released;
        } catch (SQLException error) {
            try (var statement = connection.createStatement()) {
                // The error can be the driver's own, or its autosave can have rolled back already.
                if (Driver.transactionState(connection) != Driver.TransactionState.OPEN) {
                    statement.execute("ROLLBACK TO ledger_read; RELEASE ledger_read");
                }
            } catch (SQLException failure) {
                error.addSuppressed(failure);
            }
            throw error;
        }
    }

    /** Runs a query for one value. */
    static String text(Connection connection, String sql, Object... parameters) throws SQLException {
        return queryUnprepared(connection, sql, row -> row.getString(1), parameters).get(0);
    }

    /** Limits the work's waits for the server, unless the connection has a shorter limit. The driver closes a connection that exceeds it. */
    static <T> T withTimeout(Connection connection, Duration timeout, Work<T> work) throws SQLException {
        Runnable restore = limitWaits(connection, timeout);
        try {
            return work.run();
        } finally {
            restore.run();
        }
    }

    /** Sets the limit of {@link #withTimeout}, and returns the action that removes it. */
    static Runnable limitWaits(Connection connection, Duration timeout) throws SQLException {
        int original = connection.getNetworkTimeout();
        if (original != 0 && original <= timeout.toMillis()) {
            return () -> {};
        }
        connection.setNetworkTimeout(Runnable::run, (int) timeout.toMillis());
        return () -> {
            try {
                connection.setNetworkTimeout(Runnable::run, original);
            } catch (SQLException error) {
                LOG.debug("cannot restore the network timeout", error);
            }
        };
    }

    /**
     * Closes the physical connection after it has refused a write, so that its pool opens a new one. A demoted primary passes
     * every check of a pool. A connection that the application made read-only is kept.
     */
    static void discardIfDemoted(Connection connection) {
        try {
            if (!connection.isReadOnly()) {
                connection.abort(Runnable::run);
            }
        } catch (SQLException error) {
            LOG.debug("cannot discard the connection", error);
        }
    }

    static void bind(PreparedStatement statement, Object[] parameters) throws SQLException {
        for (int i = 0; i < parameters.length; i++) {
            statement.setObject(i + 1, parameters[i]);
        }
    }

    static <T> List<T> rows(ResultSet row, RowMapper<T> mapper) throws SQLException {
        var rows = new ArrayList<T>();
        while (row.next()) {
            rows.add(mapper.map(row));
        }
        return rows;
    }

    static <C extends Enum<C>> C constant(Class<C> type, String name) {
        return name == null ? null : Enum.valueOf(type, name.toUpperCase(Locale.ROOT));
    }
}
