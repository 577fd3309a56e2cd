import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Objects;
import java.util.Set;
import leasestore.client.FenceClient;
import leasestore.client.Lease;
import leasestore.client.LeaseHeldException;
import leasestore.client.LeaseLostException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Pays an order once, even if a worker pauses for longer than its lease's TTL. */
public final class PaymentWorker {
    private static final Logger LOG = LoggerFactory.getLogger(PaymentWorker.class);
    private static final String STALE_TOKEN = "FN001";

    /** A retry keeps its attempt id, which is also the gateway's idempotency key. */
    record Payment(String order, String attempt, long amount) {
        Payment {
            if (!attempt.matches("[\\w:-]+")) {
                throw new IllegalArgumentException("the attempt id must consist of letters, digits, '_', ':' and '-'");
            }
        }
    }

    private final FenceClient client;
    private final Duration ttl = Duration.ofMillis(Long.parseLong(System.getenv().getOrDefault("LEASE_TTL_MS", "10000")));
    private final String databaseUrl = required("DATABASE_URL");
    private final String gatewayUrl = required("GATEWAY_URL");
    private final HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    PaymentWorker(FenceClient client) {
        this.client = client;
    }

    public static void main(String[] args) throws SQLException, InterruptedException {
        if (args.length != 3) {
            System.err.println("usage: PaymentWorker ORDER ATTEMPT AMOUNT");
            System.exit(2);
        }
        var payment = new Payment(args[0], args[1], Long.parseLong(args[2]));
        try (FenceClient client = FenceClient.connect(required("LEASE_STORE_ADDRESSES"))) {
            System.out.println(new PaymentWorker(client).pay(payment));
        }
    }

    String pay(Payment payment) throws SQLException, InterruptedException {
        try (Lease lease = client.lease("lock:payment:" + payment.order()).ttl(ttl).waitUpTo(Duration.ofSeconds(30)).acquire()) {
            return payLocked(payment, lease);
        } catch (LeaseHeldException held) {
            return "held";
        } catch (LeaseLostException lost) {
            return "lost";
        } catch (SQLException error) {
            if (STALE_TOKEN.equals(error.getSQLState())) {
                return "stale"; // Another worker has taken over. Never retry with this token.
            }
            throw error;
        }
    }

    private String payLocked(Payment payment, Lease lease) throws SQLException, InterruptedException {
        // The attempt is committed before the charge, so a successor knows what may have happened.
        String status = transaction(lease, """
            SELECT CASE WHEN outcome = 'started' THEN outcome WHEN outcome = 'existing' AND NOT contradicted THEN status ELSE 'conflict' END
            FROM ledger.ledger_payment_start(?, ?, ?, 'EUR-cent', ?, ?)""",
            lease.name(), lease.token(), payment.order(), payment.amount(), payment.attempt());
        if (Set.of("approved", "failed", "conflict").contains(status)) {
            return status;
        }

        // An earlier worker may have charged an existing attempt. 404 means that it did not.
        int reply = status.equals("started") ? 404 : send(HttpRequest.newBuilder(URI.create(gatewayUrl + "/" + payment.attempt())));
        if (reply == 404) {
            // A pause can still follow this check: safety comes from the idempotency key and the token.
            lease.check();
            reply = send(HttpRequest.newBuilder(URI.create(gatewayUrl))
                .header("Idempotency-Key", payment.attempt())
                .header("Content-Type", "application/json")
                .POST(HttpRequest.BodyPublishers.ofString("{\"amount\": \"" + payment.amount() + "\"}")));
        }

        String result = switch (reply) {
            case 200 -> "approved";
            case 422 -> "failed";
            default -> "unknown";
        };
        // A stale report is committed too, because its approval is evidence of a charge.
        return transaction(lease, """
            SELECT CASE WHEN outcome = 'stale' THEN outcome WHEN contradicted THEN 'conflict' ELSE status END
            FROM ledger.ledger_payment_report(?, ?, ?, ?)""",
            lease.name(), lease.token(), payment.attempt(), result);
    }

    /** Returns the HTTP status, or 0 if no reply came. The request may then still have been applied. */
    private int send(HttpRequest.Builder request) throws InterruptedException {
        try {
            return http.send(request.timeout(Duration.ofSeconds(30)).build(), HttpResponse.BodyHandlers.discarding()).statusCode();
        } catch (IOException error) {
            LOG.warn("no reply from the gateway: {}", error.toString());
            return 0;
        }
    }

    /** Takes over from earlier holders, and runs a statement that checks the token itself. */
    private String transaction(Lease lease, String sql, Object... parameters) throws SQLException {
        try (var connection = DriverManager.getConnection(databaseUrl)) {
            connection.setAutoCommit(false);
            query(connection, "SELECT ledger.ledger_take_over(?, ?, allow_stale => true)", lease.name(), lease.token());
            String result = query(connection, sql, parameters);
            connection.commit();
            return result;
        }
    }

    private static String query(Connection connection, String sql, Object... parameters) throws SQLException {
        try (var statement = connection.prepareStatement(sql)) {
            for (int i = 0; i < parameters.length; i++) {
                statement.setObject(i + 1, parameters[i]);
            }
            try (var rows = statement.executeQuery()) {
                rows.next();
                return rows.getString(1);
            }
        }
    }

    private static String required(String variable) {
        return Objects.requireNonNull(System.getenv(variable), variable + " is not set; see README.md");
    }
}
