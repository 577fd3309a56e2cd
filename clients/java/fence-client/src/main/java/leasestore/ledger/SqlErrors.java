package leasestore.ledger;

import java.sql.SQLException;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import leasestore.client.Lease;

/** Classifies the driver's errors, however a framework has wrapped them. */
final class SqlErrors {
    /** A chain of causes can be circular. */
    private static final int MAX_CAUSES = 32;
    /** A connection error, a terminated session, or a transaction timeout. */
    private static final Pattern SESSION_ENDED = Pattern.compile("08...|57P0[12]|25P0[34]");
    /** A lock timeout, a deadlock, or a statement timeout. */
    private static final Set<String> BLOCKED = Set.of("55P03", "40P01", "57014");
    /** A connection error, a rollback by the server, a lack of resources, a shutdown, a timeout, or a read-only server. */
    private static final Pattern TRANSIENT = Pattern.compile("(08|40|53|57)...|55P03|25P0[34]|25006");
    /** The schema is older than this client, entries have no destination, or the wallet function is broken or does not accept spends. */
    private static final Set<String> SETUP = Set.of("schema", "wallet_function", "spends", "balances", "kept_balances", "destination");

    /** An error that a function returned in a row, so that the rest of its statement and transaction could succeed. */
    static final class Refusal extends SQLException {
        private static final long serialVersionUID = 1;

        private final String constraint;

        Refusal(String message, String state, String constraint) {
            super(message, state);
            this.constraint = constraint;
        }
    }

    private SqlErrors() {}

    /** Returns whether a call has thrown this for a {@link Refusal}. */
    static boolean isRefusal(RuntimeException error) {
        return error.getCause() instanceof Refusal;
    }

    static boolean isBlocked(SQLException error) {
        return BLOCKED.contains(String.valueOf(error.getSQLState()));
    }

    static boolean isTransient(String state) {
        return TRANSIENT.matcher(state).matches();
    }

    /** The server did not answer, as opposed to answering with an error. */
    static boolean isConnectionFailure(SQLException error) {
        return String.valueOf(error.getSQLState()).startsWith("08");
    }

    static boolean isReadOnly(Throwable error) {
        return causes(error).anyMatch(cause -> "25006".equals(cause.getSQLState()));
    }

    static Stream<SQLException> causes(Throwable error) {
        return Stream.iterate(error, Objects::nonNull, Throwable::getCause)
            .limit(MAX_CAUSES)
            .filter(SQLException.class::isInstance)
            .map(SQLException.class::cast);
    }

    static boolean sessionEnded(Throwable error) {
        // A pool that has discarded the connection reports that without a SQLSTATE.
        return causes(error).anyMatch(cause -> cause.getSQLState() == null
            ? String.valueOf(cause.getMessage()).contains("closed")
            : SESSION_ENDED.matcher(cause.getSQLState()).matches());
    }

    /** Translates the error of any statement. The lease may be null. */
    static LedgerException translate(SQLException error, Lease lease) {
        return recognize(error, lease).orElseGet(() -> new LedgerException(error.getMessage(), error));
    }

    /** Returns the ledger's exception for an error, if it has one. The lease may be null. */
    static Optional<LedgerException> recognize(Throwable error, Lease lease) {
        if (lease != null && !lease.isValid() && sessionEnded(error)) {
            return Optional.of(new StaleTokenException(lease + " is lost, and its transaction was ended and rolled back", error));
        }
        return causes(error).findFirst().map(cause -> switch (String.valueOf(cause.getSQLState())) {
            case "FN001" -> new StaleTokenException(message(cause), error);
            case "FN003" -> conflict(cause);
            case "FN007" -> new TakeoverFailedException(message(cause), error);
            case "FN008" -> new WalletRejectedException(message(cause), constraint(cause), error);
            case "FN010" -> new InsufficientBalanceException(message(cause), constraint(cause), error);
            case "FN012" -> new NotGrantedException(message(cause), error);
            case "55000" -> SETUP.contains(String.valueOf(constraint(cause))) ? new SchemaException(messageAndHint(cause), error) : null;
            case "25P02" -> new RolledBackException(
                "a statement failed and its exception was caught, so PostgreSQL rolls the transaction back; catch it outside the transaction", error);
            case "25P03" -> new LedgerException("the transaction was rolled back, because it was idle for too long; Ledger.transactionTimeout, "
                + "or lease-store.ledger.transaction-timeout, raises this limit, unless the session has a shorter idle_in_transaction_session_timeout", error);
            default -> null;
        });
    }

    /** The server's message without the call stack of the ledger's functions. */
    static String message(SQLException error) {
        return serverField(error, "getMessage").orElse(error.getMessage());
    }

    private static String messageAndHint(SQLException error) {
        return message(error) + serverField(error, "getHint").map(hint -> ". " + hint).orElse("");
    }

    private static ConflictException conflict(SQLException error) {
        String constraint = constraint(error);
        return "void".equals(constraint) ? new ClaimVoidedException(message(error), error) : new ConflictException(message(error), constraint, error);
    }

    private static String constraint(SQLException error) {
        Optional<String> name = error instanceof Refusal refusal ? Optional.ofNullable(refusal.constraint) : serverField(error, "getConstraint");
        return name.filter(text -> !text.isEmpty()).orElse(null);
    }

    /** JDBC has no interface for these fields, and the driver may be in another class loader. */
    static Optional<String> serverField(SQLException error, String getter) {
        try {
            Object fields = error.getClass().getMethod("getServerErrorMessage").invoke(error);
            return fields == null ? Optional.empty() : Optional.ofNullable((String) fields.getClass().getMethod(getter).invoke(fields));
        } catch (ReflectiveOperationException otherDriver) {
            return Optional.empty();
        }
    }
}
