import com.zaxxer.hikari.HikariDataSource;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Optional;
import leasestore.client.FenceClient;
import leasestore.ledger.Checkout;
import leasestore.ledger.Gateway;
import leasestore.ledger.GatewayReply;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import leasestore.ledger.LedgerTransaction;
import leasestore.ledger.PaymentAttempt;
import leasestore.ledger.Price;

/** The Java worker. calls.py describes its protocol. Its arguments are the store's address and the database's URL. */
final class CountsWorker {
    /** Under Valgrind, a first call can take seconds. */
    private static final Duration TIMEOUT = Duration.ofMinutes(1);

    private final FenceClient client;
    private final Ledger ledger;
    private final Checkout checkout;

    private static final class Approver implements Gateway {
        @Override
        public String name() {
            return "demo";
        }

        @Override
        public Duration keyLifetime() {
            return Duration.ofDays(1);
        }

        @Override
        public GatewayReply charge(PaymentAttempt attempt) {
            return GatewayReply.approved("charge-" + attempt.attemptId(), attempt.amount());
        }

        @Override
        public Optional<GatewayReply> status(PaymentAttempt attempt) {
            return Optional.empty();
        }
    }

    private CountsWorker(FenceClient client, Ledger ledger) {
        this.client = client;
        this.ledger = ledger;
        checkout = ledger.checkout(
                new Approver(),
                CountsWorker::price,
                (tx, attempt) -> tx.update("UPDATE orders SET paid = true WHERE id = ?", attempt.order()));
    }

    public static void main(String[] arguments) throws IOException {
        var builder = FenceClient.builder(arguments[0]).requestTimeout(TIMEOUT).operationTimeout(TIMEOUT);
        try (var client = builder.connect(); var pool = new HikariDataSource()) {
            pool.setJdbcUrl(arguments[1]);
            pool.setMaximumPoolSize(2);
            var worker = new CountsWorker(client, Ledger.create(client, pool).callTimeout(TIMEOUT));
            var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                String[] request = line.split(" ");
                System.out.println(worker.apply(request[0], request[1]));
            }
        }
    }

    private static Optional<Price> price(LedgerTransaction tx, String order) {
        String select = "SELECT price FROM orders WHERE id = ? AND NOT paid";
        return tx.query(select, row -> new Price("EUR-cent", row.getLong(1)), order).stream().findFirst();
    }

    private boolean apply(String call, String id) {
        String purchase = "purchase:" + id;
        return switch (call) {
            case "acquire" -> client.lease("lock:" + id).call(lease -> true);
            case "grant" -> ledger.grant(Grant.of(id, "quest").item("gold", 100)).applied();
            case "purchase" -> ledger.grant(Grant.of(id, purchase).item("gold", 100).sourceKey(purchase)).applied();
            case "refund" -> ledger.voidSource(purchase, "refunded").reversals() == 1;
            case "payment" -> checkout.pay(id, "card").recorded();
            default -> throw new IllegalArgumentException("this client has no call " + call);
        };
    }
}
