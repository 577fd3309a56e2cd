package leasestore.ledger;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Objects;
import leasestore.client.Lease;

/** The PostgreSQL schema that holds a ledger. */
record Schema(String name) {
    private static final int MAX_NAME_BYTES = 63;

    Schema {
        if (name == null || name.isEmpty() || name.indexOf(0) >= 0 || name.getBytes(StandardCharsets.UTF_8).length > MAX_NAME_BYTES) {
            throw new IllegalArgumentException("the schema's name must have 1 to " + MAX_NAME_BYTES + " bytes and no NUL, not " + name);
        }
    }

    String quoted() {
        return "\"" + name.replace("\"", "\"\"") + "\"";
    }

    void install(Connection connection) throws SQLException {
        try (var statement = connection.createStatement()) {
            statement.execute(installer());
        } catch (SQLException error) {
            if (!"42501".equals(error.getSQLState())) {
                throw error;
            }
            throw new SchemaException(SqlErrors.message(error)
                + "; install the schema as the ledger's owner, or as the database's owner for a new ledger", error);
        }
    }

    String installer() {
        try (var file = Objects.requireNonNull(Schema.class.getResourceAsStream("schema.sql"), "leasestore/ledger/schema.sql is not on the class path")) {
            String literal = "E'" + name.replace("\\", "\\\\").replace("'", "''") + "'";
            return "SELECT set_config('reward.schema', " + literal + ", true);\n" + new String(file.readAllBytes(), StandardCharsets.UTF_8);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Translates the error of a ledger function. In an application's statement, the same SQLSTATEs have other causes. */
    RuntimeException translate(SQLException error, Lease lease) {
        String message = SqlErrors.message(error);
        return switch (String.valueOf(error.getSQLState())) {
            case "3F000", "42883" -> new SchemaException("the ledger in schema " + quoted() + " is missing or older than this client; "
                + "run reward-ledger migrate, call Ledger.installSchema(), or with Spring Boot and Flyway set lease-store.ledger.flyway=true", error);
            case "42501" -> new SchemaException(message + "; as the ledger's owner, run: GRANT USAGE ON SCHEMA " + quoted()
                + " TO <role>; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA " + quoted() + " TO <role>;", error);
            case "23514", "22021", "22P05" -> new IllegalArgumentException(message.replace("pass allow_random_look => true", "call allowRandomLook()"), error);
            default -> SqlErrors.translate(error, lease);
        };
    }
}
