package leasestore.spring.ledger;

import java.sql.SQLException;
import leasestore.ledger.Ledger;
import org.flywaydb.core.api.MigrationVersion;
import org.flywaydb.core.api.migration.Context;
import org.flywaydb.core.api.migration.JavaMigration;

/** A repeatable Flyway migration, which runs again whenever the jar brings a new schema. */
final class LedgerMigration implements JavaMigration {
    private final String sql;

    LedgerMigration(String schema) {
        sql = Ledger.schemaSql(schema);
    }

    @Override
    public MigrationVersion getVersion() {
        return null;
    }

    @Override
    public String getDescription() {
        return "lease-store ledger";
    }

    @Override
    public Integer getChecksum() {
        return sql.hashCode();
    }

    @Override
    public boolean canExecuteInTransaction() {
        return true;
    }

    @Override
    public void migrate(Context context) throws SQLException {
        try (var statement = context.getConnection().createStatement()) {
            statement.execute(sql);
        }
    }
}
