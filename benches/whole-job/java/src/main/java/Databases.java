import com.zaxxer.hikari.HikariDataSource;
import java.sql.SQLException;
import javax.sql.DataSource;
import leasestore.ledger.Ledger;
import org.postgresql.ds.PGSimpleDataSource;

/** Gives each system a database in the server at JDBC_URL, and a pool that connects as an unprivileged role. */
final class Databases {
    private static final int POOL_SIZE = 16;
    private static final String WALLET = "CREATE TABLE wallet (player bigint PRIMARY KEY, gold bigint NOT NULL)";
    private static final String REGISTRATION = """
        CREATE FUNCTION credit(entry ledger.ledger_entry) RETURNS bigint LANGUAGE sql AS $$
            INSERT INTO wallet VALUES (entry.player_id::bigint, entry.amount)
            ON CONFLICT (player) DO UPDATE SET gold = wallet.gold + excluded.gold RETURNING gold $$;
        SELECT ledger.ledger_set_wallet('credit');
        GRANT USAGE ON SCHEMA ledger TO worker;
        GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ledger TO worker""";

    private int count;

    Databases() throws SQLException {
        execute("postgres", "CREATE ROLE worker LOGIN");
    }

    DataSource withLedger() throws SQLException {
        return withLedger(Ledger.schemaSql());
    }

    DataSource withLedger(String installer) throws SQLException {
        return with(installer + REGISTRATION);
    }

    DataSource with(String schema) throws SQLException {
        String name = "game_" + ++count;
        execute("postgres", "CREATE DATABASE " + name);
        execute(name, WALLET + ";" + schema + "; GRANT SELECT, INSERT, UPDATE ON ALL TABLES IN SCHEMA public TO worker");
        var pool = new HikariDataSource();
        pool.setDataSource(source(name, "worker"));
        pool.setMaximumPoolSize(POOL_SIZE);
        return pool;
    }

    private static void execute(String database, String sql) throws SQLException {
        try (var connection = source(database, "postgres").getConnection(); var statement = connection.createStatement()) {
            statement.execute(sql);
        }
    }

    private static DataSource source(String database, String role) {
        var source = new PGSimpleDataSource();
        source.setUrl(System.getenv("JDBC_URL"));
        source.setDatabaseName(database);
        source.setUser(role);
        return source;
    }
}
