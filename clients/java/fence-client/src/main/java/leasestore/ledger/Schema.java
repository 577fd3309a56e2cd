package leasestore.ledger;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Objects;
import leasestore.client.Lease;

/** The PostgreSQL schema that holds a ledger. */
record Schema(String name) {
    private static final int MAX_NAME_BYTES = 63;
    /** The version of the SQL functions that this client needs. */
    private static final int INTERFACE_VERSION = 2;
    /** Where a new ledger is created if the user names no schema. */
    static final Schema DEFAULT = new Schema("ledger");

    record Search(Schema schema, boolean installed, String warning) {}

    Schema {
        if (name == null || name.isEmpty() || name.indexOf(0) >= 0 || name.getBytes(StandardCharsets.UTF_8).length > MAX_NAME_BYTES) {
            throw new IllegalArgumentException("the schema's name must have 1 to " + MAX_NAME_BYTES + " bytes and no NUL, not " + name);
        }
    }

    String quoted() {
        return "\"" + name.replace("\"", "\"\"") + "\"";
    }

    /** Throws a {@link SchemaException} if the search selects another ledger than the one in the default schema. */
    static Search find(Connection connection) throws SQLException {
        return Jdbc.queryUnprepared(connection, search(preferredSchema()), row -> {
            var others = List.of((String[]) row.getArray("others").getArray());
            // Clients up to 0.8.0 use the default schema on any search path.
            if (row.getBoolean("installed") && others.contains(DEFAULT.name)) {
                throw new SchemaException("the database has ledgers in the schemas " + row.getString("schema") + " and "
                    + String.join(", ", others) + ", and each would grant the same claims; "
                    + "name one with Ledger.schema, or in Spring Boot with lease-store.ledger.schema", null);
            }
            return new Search(new Schema(row.getString("schema")), row.getBoolean("installed"), row.getString("warning"));
        }).get(0);
    }

    /**
     * An expression that is empty if the search finds a ledger without a preference. Otherwise the default schema is preferred, because
     * JDBC's {@code currentSchema} and Flyway set the search path for the application's tables, and must not cause a second ledger.
     */
    private static String preferredSchema() {
        return "(SELECT CASE WHEN installed THEN '' ELSE " + DEFAULT.literal() + " END FROM (" + search("''") + ") unpreferred)";
    }

    private static String search(String preferred) {
        return resource("find_ledger.sql").replace("$1", "''").replace("$2", preferred);
    }

    /** In an older schema, the function is missing. */
    String checkVersion(Connection connection) throws SQLException {
        String check = "SELECT " + quoted() + ".ledger_check_schema(" + INTERFACE_VERSION + ")";
        return Jdbc.inSavepoint(connection, check, sql -> Jdbc.text(connection, sql));
    }

    /** Without a named schema, the installer prefers the default one to the search path. */
    static String installer(Schema named) {
        return "SELECT set_config('reward.schema', " + (named == null ? "''" : named.literal()) + ", true), "
            + "set_config('reward.default_schema', " + DEFAULT.literal() + ", true);\n" + resource("schema.sql");
    }

    static void install(Connection connection, Schema named) throws SQLException {
        try (var statement = connection.createStatement()) {
            statement.execute(installer(named));
        } catch (SQLException error) {
            switch (String.valueOf(error.getSQLState())) {
                case "42501" -> throw new SchemaException(SqlErrors.message(error)
                    + "; install the schema as the ledger's owner, or as the database's owner for a new ledger", error);
                case "55000" -> throw new SchemaException(SqlErrors.message(error), error);
                default -> throw error;
            }
        }
    }

    /** Translates the error of a ledger function. In an application's statement, the same SQLSTATEs have other causes. */
    RuntimeException translate(SQLException error, Lease lease) {
        String message = SqlErrors.message(error);
        String state = String.valueOf(error.getSQLState());
        return switch (state) {
            case "3F000", "42883" -> missingOrOlder(error);
            case "42501" -> new SchemaException(message + "; as the ledger's owner, run: GRANT USAGE ON SCHEMA " + quoted()
                + " TO <role>; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA " + quoted() + " TO <role>;", error);
            case "23514", "22021", "22P05" -> invalid(error);
            default -> error instanceof SqlErrors.Refusal && state.startsWith("22") ? invalid(error) : SqlErrors.translate(error, lease);
        };
    }

    private SchemaException missingOrOlder(SQLException error) {
        return new SchemaException("the ledger in schema " + quoted() + " is missing or older than this client; "
            + "run reward-ledger migrate, call Ledger.installSchema(), or with Spring Boot and Flyway set lease-store.ledger.flyway=first", error);
    }

    private static IllegalArgumentException invalid(SQLException error) {
        return new IllegalArgumentException(SqlErrors.message(error).replace("pass allow_random_look => true", "call allowRandomLook()"), error);
    }

    private String literal() {
        return "E'" + name.replace("\\", "\\\\").replace("'", "''") + "'";
    }

    private static String resource(String name) {
        try (var file = Objects.requireNonNull(Schema.class.getResourceAsStream(name), "leasestore/ledger/" + name + " is not on the class path")) {
            return new String(file.readAllBytes(), StandardCharsets.UTF_8);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
