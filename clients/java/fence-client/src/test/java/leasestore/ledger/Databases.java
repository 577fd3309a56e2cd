package leasestore.ledger;

import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.UUID;
import org.postgresql.ds.PGSimpleDataSource;

/** Databases with a ledger, in the PostgreSQL server at JDBC_URL. Copying a template is much quicker than an installation. */
final class Databases {
    /** Its name needs quoting. */
    static final Schema SCHEMA = new Schema("A \"b\" 'c' \\ ?; d");
    private static final String SERVER = System.getenv("JDBC_URL");
    private static final String TEMPLATE = createTemplate();

    private Databases() {}

    /** Returns the name of a new database, which has an empty ledger in {@link #SCHEMA}. */
    static String createWithLedger() {
        String name = newName();
        execute(SERVER, "CREATE DATABASE " + name + " TEMPLATE " + TEMPLATE);
        // A copy without a name of its own counts as a restored ledger.
        execute(urlOf(SERVER, name), "SELECT " + SCHEMA.quoted() + ".ledger_set_name('test')");
        return name;
    }

    static void drop(String name) {
        execute(SERVER, "DROP DATABASE " + name + " WITH (FORCE)");
    }

    /** Returns the URL of this database at the server or pooler. */
    static String urlOf(String server, String name) {
        return server.replaceFirst("(//[^/]*/)[^?]*", "$1" + name);
    }

    private static String createTemplate() {
        String name = newName();
        execute(SERVER, "CREATE DATABASE " + name);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> drop(name)));
        var source = new PGSimpleDataSource();
        source.setUrl(urlOf(SERVER, name));
        Ledger ledger = Ledger.withoutStore(source).schema(SCHEMA.name());
        ledger.installSchema();
        ledger.useOutbox();
        return name;
    }

    private static String newName() {
        return "test_" + UUID.randomUUID().toString().replace("-", "");
    }

    private static void execute(String url, String sql) {
        try (var connection = DriverManager.getConnection(url); var statement = connection.createStatement()) {
            statement.execute(sql);
        } catch (SQLException error) {
            throw new AssertionError(error);
        }
    }
}
