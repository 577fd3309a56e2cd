import com.zaxxer.hikari.HikariDataSource;
import java.io.IOException;
import java.io.OutputStream;
import leasestore.client.UnknownOutcomeException;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import leasestore.ledger.LedgerException;

/**
 * The worker on HikariCP. ../workers.py describes the protocol.
 *
 * <p>Usage: {@code FailoverWorker JDBC_URL FIRST_PLAYER CALLERS}
 */
final class FailoverWorker {
    private static final long GRANT_PAUSE_MS = 20;
    private static final long RETRY_PAUSE_MS = 200;

    private static volatile boolean stops;

    private FailoverWorker() {}

    public static void main(String[] arguments) throws IOException {
        var pool = new HikariDataSource();
        pool.setJdbcUrl(arguments[0]);
        pool.setMaximumPoolSize(2);
        // The timeout of docs/operate/failover.md. The URL has the others.
        pool.setValidationTimeout(1_000);
        Ledger ledger = Ledger.withoutStore(pool);

        for (int index = 0; index < Integer.parseInt(arguments[2]); index++) {
            long player = Long.parseLong(arguments[1]) + index;
            new Thread(() -> payOrExit(ledger, player)).start();
        }
        System.in.transferTo(OutputStream.nullOutputStream());
        stops = true;
    }

    private static void payOrExit(Ledger ledger, long player) {
        try {
            pay(ledger, player);
        } catch (InterruptedException | RuntimeException error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    private static void pay(Ledger ledger, long player) throws InterruptedException {
        for (long number = 1; !stops; number++) {
            String event = "quest:" + number;
            while (!tryGrant(ledger, player, event)) {
                System.out.println("failed " + player + " " + event);
                Thread.sleep(RETRY_PAUSE_MS);
            }
            System.out.println("paid " + player + " " + event);
            Thread.sleep(GRANT_PAUSE_MS);
        }
    }

    private static boolean tryGrant(Ledger ledger, long player, String event) {
        try {
            ledger.grant(Grant.of(player, event).item("gold", 1));
            return true;
        } catch (UnknownOutcomeException error) {
            return false;
        } catch (LedgerException error) {
            if (!error.isRetryable()) {
                throw error;
            }
            return false;
        }
    }
}
