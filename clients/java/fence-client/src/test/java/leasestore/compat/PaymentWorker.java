package leasestore.compat;

import java.time.Duration;
import java.util.Locale;
import leasestore.client.FenceClient;
import leasestore.client.LeaseHeldException;
import leasestore.client.LeaseLostException;
import leasestore.ledger.Ledger;
import leasestore.ledger.Payments;
import leasestore.ledger.StaleTokenException;
import org.postgresql.ds.PGSimpleDataSource;

/** Pays an order with the calls of 0.3.0, and prints the outcome. Arguments: the order and the amount. */
@SuppressWarnings("deprecation")
final class PaymentWorker {
    private PaymentWorker() {}

    public static void main(String[] args) {
        var database = new PGSimpleDataSource();
        database.setUrl(System.getenv("DATABASE_URL"));
        var gateway = new HttpGateway(System.getenv("GATEWAY_URL"));

        try (FenceClient client = FenceClient.connect(System.getenv("LEASE_STORE_ADDRESSES"))) {
            Payments payments = Ledger.create(client, database).schema(System.getenv("LEDGER_SCHEMA")).ttl(Duration.ofSeconds(6))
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
}
