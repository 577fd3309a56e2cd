import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.StringCodec;

/** Runs workers as processes and plays the gateway, so it decides where each worker is when it loses its lock. */
final class TakeoverCheck {
    private static final long TTL_MS = 3_000;

    private final BlockingQueue<HttpExchange> requests = new LinkedBlockingQueue<>();
    private final HttpServer gateway = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    private final RedissonClient redisson = PaymentWorker.connect();

    private TakeoverCheck() throws IOException {
        gateway.createContext("/charges", requests::add);
        gateway.start();
    }

    public static void main(String[] args) throws Exception {
        Runtime.getRuntime().addShutdownHook(new Thread(() ->
            ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly)));
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        var check = new TakeoverCheck();
        check.pausedAfterTheCharge();
        check.lostBeforeTheCharge();
        System.exit(0);
    }

    private void pausedAfterTheCharge() throws Exception {
        Process first = worker("order-1", "attempt-1");
        HttpExchange charge = request("POST /charges");
        expect("the idempotency key", "attempt-1", charge.getRequestHeaders().getFirst("Idempotency-Key"));

        Process second = worker("order-1", "attempt-1");
        var timer = redisson.<String>getBucket("timer", StringCodec.INSTANCE);
        timer.set("not renewed", Duration.ofMillis(TTL_MS + 500));
        while (timer.isExists()) {
            Thread.sleep(50);
        }
        expect("the lock is renewed past its TTL", true, redisson.getLock("lock:payment:order-1").isLocked() && requests.isEmpty());

        signal("STOP", first);
        reply(request("GET /charges/attempt-1"), 200);
        expect("the second worker", "approved", outcome(second));

        // Were the late report accepted, this reply would mark the payment as contradicted.
        reply(charge, 422);
        signal("CONT", first);
        expect("the first worker, paused past its TTL", "stale", outcome(first));
        expect("another attempt for the paid order", "conflict", outcome(worker("order-1", "attempt-2")));
        expect("the order's payments", "attempt-1 approved f", payments("order-1"));
        expect("further gateway requests", 0, requests.size());
    }

    private void lostBeforeTheCharge() throws Exception {
        query("SELECT order_payment_start('lock:payment:order-2', 1, 'order-2', 'attempt-3', 4900)");
        Process worker = worker("order-2", "attempt-3");
        HttpExchange status = request("GET /charges/attempt-3");
        redisson.getLock("lock:payment:order-2").forceUnlock();
        reply(status, 404);
        expect("a worker whose lock was removed", "lost", outcome(worker));
        expect("further gateway requests", 0, requests.size());
    }

    private Process worker(String order, String attempt) throws IOException {
        var builder = new ProcessBuilder("java");
        builder.command().addAll(ManagementFactory.getRuntimeMXBean().getInputArguments());
        builder.command().addAll(List.of("-cp", System.getProperty("java.class.path"), "PaymentWorker", order, attempt, "4900"));
        builder.environment().put("GATEWAY_URL", "http://127.0.0.1:" + gateway.getAddress().getPort() + "/charges");
        builder.environment().put("LEASE_TTL_MS", Long.toString(TTL_MS));
        return builder.redirectError(ProcessBuilder.Redirect.INHERIT).start();
    }

    private static String outcome(Process worker) throws Exception {
        if (!worker.waitFor(60, TimeUnit.SECONDS) || worker.exitValue() != 0) {
            throw new AssertionError("a worker failed or did not finish: " + worker);
        }
        return new String(worker.getInputStream().readAllBytes(), StandardCharsets.UTF_8).strip();
    }

    private static void signal(String signal, Process worker) throws Exception {
        expect("SIG" + signal, 0, new ProcessBuilder("sh", "-c", "kill -" + signal + " " + worker.pid()).start().waitFor());
    }

    private HttpExchange request(String expected) throws InterruptedException {
        HttpExchange request = Objects.requireNonNull(requests.poll(60, TimeUnit.SECONDS), "no request: " + expected);
        expect("the gateway's next request", expected, request.getRequestMethod() + " " + request.getRequestURI());
        return request;
    }

    private static void reply(HttpExchange request, int status) throws IOException {
        request.sendResponseHeaders(status, -1);
        request.close();
    }

    private static String payments(String order) throws SQLException {
        return query("SELECT string_agg(concat_ws(' ', attempt_id, status, contradicted), ', ') FROM order_payment WHERE order_id = '"
            + order + "'");
    }

    private static String query(String sql) throws SQLException {
        try (var connection = DriverManager.getConnection(System.getenv("DATABASE_URL"));
             var rows = connection.createStatement().executeQuery(sql)) {
            rows.next();
            return rows.getString(1);
        }
    }

    private static void expect(String what, Object expected, Object actual) {
        if (!expected.equals(actual)) {
            throw new AssertionError(what + ": expected " + expected + ", got " + actual);
        }
        System.out.println(what + ": " + actual);
    }
}
