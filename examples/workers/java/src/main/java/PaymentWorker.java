import java.time.Duration;
import java.util.Locale;
import java.util.Objects;
import leasestore.client.FenceClient;
import leasestore.client.LeaseHeldException;
import leasestore.client.LeaseLostException;
import leasestore.ledger.Ledger;
import leasestore.ledger.Payments;
import leasestore.ledger.StaleTokenException;
import org.postgresql.ds.PGSimpleDataSource;

/** Pays an order once, even if a worker pauses for longer than its lease's TTL. */
public final class PaymentWorker {
    private PaymentWorker() {}

    public static void main(String[] args) {
        if (args.length != 2 || !args[1].matches("\\d{1,18}")) {
            System.err.println("usage: PaymentWorker ORDER AMOUNT");
            System.exit(2);
        }
        var database = new PGSimpleDataSource();
        database.setUrl(required("DATABASE_URL"));
        var gateway = new HttpGateway(required("GATEWAY_URL"));
        Duration ttl = Duration.ofMillis(Long.parseLong(System.getenv().getOrDefault("LEASE_TTL_MS", "10000")));

        try (FenceClient client = FenceClient.connect(required("LEASE_STORE_ADDRESSES"))) {
            Payments payments = Ledger.create(client, database).ttl(ttl)
                .payments(gateway, (tx, payment) -> tx.update("INSERT INTO paid_order VALUES (?, ?)", payment.order(), payment.amount()));
            System.out.println(pay(payments, args[0], Long.parseLong(args[1])));
        }
    }

    private static String pay(Payments payments, String order, long amount) {
        try {
            return payments.pay(order, "EUR-cent", amount).outcome().name().toLowerCase(Locale.ROOT);
        } catch (LeaseHeldException held) {
            return "held";
        } catch (LeaseLostException lost) {
            return "lost";
        } catch (StaleTokenException stale) {
            return "stale";
        }
    }

    private static String required(String variable) {
        return Objects.requireNonNull(System.getenv(variable), variable + " is not set; see README.md");
    }
}
