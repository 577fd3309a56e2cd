package leasestore.ledger;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicBoolean;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Warns once of the settings with which a failover loses commits or stops the pool. It uses the connection of the first call. */
final class FailoverSettings {
    private static final Logger LOG = LoggerFactory.getLogger(FailoverSettings.class);

    private final AtomicBoolean checked = new AtomicBoolean();

    boolean isDue() {
        return !checked.get();
    }

    /** Must run before the ledger sets its own network timeout. It throws only if the connection or its transaction is unusable. */
    void checkOnce(Connection connection, Duration timeout, Jdbc.Work<Schema> schema) throws SQLException {
        if (checked.getAndSet(true)) {
            return;
        }
        boolean hasSocketTimeout = connection.getNetworkTimeout() != 0;
        Jdbc.withTimeout(connection, timeout, () -> {
            // An older schema lacks the function, and that error must not fail the caller's transaction.
            Savepoint start = connection.getAutoCommit() ? null : connection.setSavepoint();
            try {
                warn(connection, schema.run(), hasSocketTimeout);
            } catch (SQLException error) {
                if (SqlErrors.sessionEnded(error)) {
                    throw error;
                }
                LOG.debug("cannot check the replication settings", error);
                if (start != null) {
                    connection.rollback(start);
                }
            }
            if (start != null) {
                connection.releaseSavepoint(start);
            }
            return null;
        });
    }

    private static void warn(Connection connection, Schema schema, boolean hasSocketTimeout) throws SQLException {
        String sql = "SELECT warning FROM " + schema.quoted() + ".ledger_replication_warnings()";
        Jdbc.queryUnprepared(connection, sql, row -> row.getString(1)).forEach(LOG::warn);
        if (!hasSocketTimeout && Jdbc.text(connection, "SELECT " + Standby.SERVER_RUN) != null) {
            LOG.warn("the connections have no socket timeout, so the pool can wait forever for a frozen primary after a failover; "
                + "add socketTimeout=10 to the JDBC URL, or a value above your longest statement");
        }
    }
}
