import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import org.redisson.Redisson;
import org.redisson.api.RFencedLock;
import org.redisson.api.RedissonClient;
import org.redisson.client.RedisException;
import org.redisson.config.Config;
import org.redisson.config.ConstantDelay;
import org.redisson.config.ReadMode;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Pays an order once, even if a worker pauses for longer than its lock's TTL. */
public final class PaymentWorker {
    private static final Logger LOG = LoggerFactory.getLogger(PaymentWorker.class);
    private static final String STALE_TOKEN = "FN001";
    private static final String OTHER_ATTEMPT_ACTIVE = "FN004";

    /** A retry keeps its attempt id, which is also the gateway's idempotency key. */
    record Payment(String order, String attempt, long amount) {
        Payment {
            if (!attempt.matches("[\\w:-]+")) {
                throw new IllegalArgumentException("the attempt id must consist of letters, digits, '_', ':' and '-'");
            }
        }
    }

    private final RedissonClient redisson;
    private final String databaseUrl = required("DATABASE_URL");
    private final String gatewayUrl = required("GATEWAY_URL");
    private final HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    PaymentWorker(RedissonClient redisson) {
        this.redisson = redisson;
    }

    public static void main(String[] args) throws SQLException, InterruptedException {
        if (args.length != 3) {
            System.err.println("usage: PaymentWorker ORDER ATTEMPT AMOUNT");
            System.exit(2);
        }
        var payment = new Payment(args[0], args[1], Long.parseLong(args[2]));
        RedissonClient redisson = connect();
        try {
            System.out.println(new PaymentWorker(redisson).pay(payment));
        } finally {
            redisson.shutdown();
        }
    }

    static RedissonClient connect() {
        var config = new Config()
            .setPassword(System.getenv("LEASE_PASSWORD"))
            .setLockWatchdogTimeout(Long.parseLong(System.getenv().getOrDefault("LEASE_TTL_MS", "30000")));
        var sentinels = config.useSentinelServers()
            .setMasterName("lease-store")
            .setReadMode(ReadMode.MASTER)
            .setScanInterval(250)
            .setConnectTimeout(1000)
            .setTimeout(1000)
            .setRetryDelay(new ConstantDelay(Duration.ofMillis(250)));
        for (String address : required("LEASE_SENTINELS").split(",")) {
            sentinels.addSentinelAddress("redis://" + address);
        }
        return Redisson.create(config);
    }

    String pay(Payment payment) throws SQLException, InterruptedException {
        RFencedLock lock = redisson.getFencedLock("lock:payment:" + payment.order());
        // Without a lease time, Redisson's watchdog renews the lock every third of its TTL.
        // Use the token returned here: getToken() reads the latest one, which may be a successor's.
        Long token = lock.tryLockAndGetToken(30, TimeUnit.SECONDS);
        if (token == null) {
            return "held";
        }
        try {
            return payLocked(payment, lock, token);
        } catch (SQLException error) {
            if (STALE_TOKEN.equals(error.getSQLState())) {
                return "stale"; // Another worker has taken over. Never retry with this token.
            }
            if (OTHER_ATTEMPT_ACTIVE.equals(error.getSQLState())) {
                return "conflict";
            }
            throw error;
        } finally {
            try {
                lock.unlock();
            } catch (IllegalMonitorStateException | RedisException error) {
                LOG.warn("{} was lost or will expire: {}", lock.getName(), error.getMessage());
            }
        }
    }

    private String payLocked(Payment payment, RFencedLock lock, long token) throws SQLException, InterruptedException {
        // The attempt is committed before the charge, so a successor knows what may have happened.
        String status = query(
            "SELECT CASE outcome WHEN 'started' THEN outcome ELSE status END FROM order_payment_start(?, ?, ?, ?, ?)",
            lock.getName(), token, payment.order(), payment.attempt(), payment.amount());
        if (status.equals("approved") || status.equals("failed")) {
            return status;
        }

        // An earlier worker may have charged an existing attempt. 404 means that it did not.
        int reply = status.equals("started") ? 404 : send(HttpRequest.newBuilder(URI.create(gatewayUrl + "/" + payment.attempt())));
        if (reply == 404) {
            // Redisson does not report a lost lock, so ask before an expensive step. A pause can still follow
            // this check: safety comes from the idempotency key and the token.
            if (!lock.isHeldByCurrentThread()) {
                return "lost";
            }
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
        if (query("SELECT order_payment_report(?, ?, ?, ?)::text", lock.getName(), token, payment.attempt(), result).equals("false")) {
            // An approval under a stale token is kept as evidence and raises no error, so check the token.
            query("SELECT fence_advance(?, ?)", lock.getName(), token);
        }
        return result;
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

    /** Each routine of the SQL kit checks the token and writes in one transaction. */
    private String query(String sql, Object... parameters) throws SQLException {
        try (var connection = DriverManager.getConnection(databaseUrl); var statement = connection.prepareStatement(sql)) {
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
