package leasestore.spring.failover;

import com.zaxxer.hikari.HikariDataSource;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import leasestore.ledger.Ledger;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** A primary and its synchronous standby, with a ledger that keeps balances. The role "game" has only the documented grants. */
final class PostgresPair implements AutoCloseable {
    /** The driver's settings in the guides. */
    static final String GUIDE_SETTINGS = "targetServerType=primary&socketTimeout=10";

    private final Process launcher;
    private final BufferedReader replies;
    private final PrintStream commands;
    private final List<HikariDataSource> pools = new ArrayList<>();
    /** The primary's port, and then the standby's. */
    private volatile String[] ports;

    PostgresPair() throws IOException {
        String program = Path.of(System.getenv("LEASE_TEST_PROGRAMS"), "postgres-pair").toString();
        launcher = new ProcessBuilder(program).redirectError(ProcessBuilder.Redirect.INHERIT).start();
        replies = launcher.inputReader();
        commands = new PrintStream(launcher.getOutputStream(), true);
        readPorts();
        admin().execute(Ledger.schemaSql());
        admin().execute("""
            SELECT ledger.ledger_keep_balances();
            CREATE ROLE game LOGIN;
            ALTER ROLE game SET client_min_messages = error;
            GRANT USAGE ON SCHEMA ledger TO game;
            GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ledger TO game""");
    }

    /** Runs stall, freeze, resume, kill or promote. */
    void run(String command) {
        commands.println(command);
        readPorts();
    }

    /** Connects to the current primary as its superuser. */
    JdbcTemplate admin() {
        return new JdbcTemplate(new DriverManagerDataSource("jdbc:postgresql://127.0.0.1:" + ports[0] + "/postgres?user=postgres"));
    }

    /** Returns a pool of the role "game" that lists both servers. It is closed with the pair. */
    HikariDataSource pool(int size, String settings) {
        var pool = new HikariDataSource();
        pool.setJdbcUrl("jdbc:postgresql://127.0.0.1:" + ports[0] + ",127.0.0.1:" + ports[1] + "/postgres?user=game&" + settings);
        pool.setMaximumPoolSize(size);
        pool.setValidationTimeout(1_000);
        pools.add(pool);
        return pool;
    }

    long gold(long player) {
        return admin().queryForObject("SELECT coalesce(sum(balance), 0) FROM ledger.ledger_kept_balances(?, 'gold')", Long.class, player);
    }

    /** The servers end first, because a pool waits for its logins to a frozen one. */
    @Override
    public void close() {
        commands.close();
        launcher.onExit().join();
        pools.forEach(HikariDataSource::close);
    }

    private void readPorts() {
        try {
            ports = Objects.requireNonNull(replies.readLine(), "postgres-pair has failed").split(" ");
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
