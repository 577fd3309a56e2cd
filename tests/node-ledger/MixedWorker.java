import com.zaxxer.hikari.HikariDataSource;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Locale;
import java.util.Map;
import java.util.stream.Collectors;
import leasestore.client.FenceClient;
import leasestore.ledger.Delivery;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import leasestore.ledger.Spend;

/**
 * Runs the jobs of mixed.test.ts through the Java client. It reads a job from each line, and prints each result as JSON.
 * Its arguments are the store's address and the database's JDBC URL.
 */
final class MixedWorker {
    private MixedWorker() {}

    private record Job(String id, String via, String action, String player, String event, long gold, String sourceKey) {
        static Job parse(String line) {
            String[] words = line.split(" ", -1);
            return new Job(words[0], words[1], words[2], words[3], words[4], Long.parseLong(words[5]), words[6]);
        }
    }

    public static void main(String[] args) {
        var pool = new HikariDataSource();
        pool.setJdbcUrl(args[1]);
        pool.setMaximumPoolSize(2);
        FenceClient client = FenceClient.builder(args[0]).operationTimeout(Duration.ofMillis(500)).build();
        Ledger ledger = Ledger.create(client, pool).ttl(Duration.ofSeconds(1)).waitUpTo(Duration.ofSeconds(2));
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        input.lines().map(Job::parse).forEach(job -> new Thread(() -> reply(ledger, job)).start());
        System.exit(0);
    }

    private static void reply(Ledger ledger, Job job) {
        String fields;
        try {
            fields = job.via().equals("java") ? run(ledger, job) : ledger.playerTransaction(job.player(), tx -> run(ledger, job));
        } catch (RuntimeException error) {
            fields = "\"outcome\": \"error\", \"error\": \"" + error.toString().replaceAll("[^\\w:.,]", " ") + "\"";
        }
        System.out.println("{\"id\": " + job.id() + ", " + fields + "}");
    }

    private static String run(Ledger ledger, Job job) {
        boolean isPurchase = !job.sourceKey().isEmpty();
        if (job.action().equals("grant")) {
            Grant grant = Grant.of(job.player(), job.event()).item("gold", job.gold());
            var result = ledger.grant(isPurchase ? grant.sourceKey(job.sourceKey()) : grant);
            return fields(result.outcome().name(), result.balances());
        }
        if (job.action().equals("spend")) {
            var result = ledger.spend(Spend.of(job.player(), job.event()).cost("gold", job.gold()).item("sword", 1));
            return fields(result.outcome().name(), result.balances());
        }
        var result = isPurchase ? ledger.voidSource(job.sourceKey(), "refunded") : ledger.voidEvent(job.player(), job.event(), "refunded");
        String reversal = result.delivery() == Delivery.WALLET ? "taken" : "owed";
        return fields(result.wasGranted() ? reversal : "ungranted", result.balances());
    }

    private static String fields(String outcome, Map<String, Long> balances) {
        String amounts = balances.entrySet().stream()
                .map(entry -> "\"" + entry.getKey() + "\": \"" + entry.getValue() + "\"")
                .collect(Collectors.joining(", "));
        return "\"outcome\": \"" + outcome.toLowerCase(Locale.ROOT) + "\", \"balances\": {" + amounts + "}";
    }
}
