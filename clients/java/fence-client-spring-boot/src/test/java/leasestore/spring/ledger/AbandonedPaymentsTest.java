package leasestore.spring.ledger;

import static leasestore.spring.Fixtures.await;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import leasestore.junit.LeaseStoreExtension;
import leasestore.ledger.Checkout;
import leasestore.ledger.Gateway;
import leasestore.ledger.GatewayReply;
import leasestore.ledger.Ledger;
import leasestore.ledger.PaymentAttempt;
import leasestore.ledger.Price;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.support.StaticListableBeanFactory;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class AbandonedPaymentsTest {
    /** It loses the reply to each charge. Its look-up of the order "stuck" ignores interrupts, as a socket's read does. */
    private record Stuck(Duration replyTimeout, AtomicInteger stuckCalls, CompletableFuture<Void> reply) implements Gateway {
        @Override
        public String name() {
            return "stuck";
        }

        @Override
        public Duration keyLifetime() {
            return Duration.ofDays(1);
        }

        @Override
        public GatewayReply charge(PaymentAttempt attempt) {
            return GatewayReply.unknown(null);
        }

        @Override
        public Optional<GatewayReply> status(PaymentAttempt attempt) {
            if (attempt.order().equals("stuck")) {
                stuckCalls.incrementAndGet();
                reply.join();
            }
            return Optional.of(GatewayReply.approved(attempt.attemptId(), attempt.amount()));
        }
    }

    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    private final String schema = "test_" + UUID.randomUUID().toString().replace("-", "");
    private final DriverManagerDataSource database = new DriverManagerDataSource(System.getenv("JDBC_URL"));
    private final JdbcTemplate jdbc = new JdbcTemplate(database);
    private final Ledger ledger = Ledger.create(STORE.client(), database).schema(schema);
    private final Set<String> recorded = ConcurrentHashMap.newKeySet();

    @AfterEach
    void dropLedger() {
        jdbc.execute("DROP SCHEMA " + schema + " CASCADE");
    }

    @Test
    void aStuckCallStopsNoOtherOrderAndKeepsOnlyOneThread() {
        ledger.installSchema();
        var gateway = new Stuck(Duration.ofMillis(50), new AtomicInteger(), new CompletableFuture<>());
        var beans = new StaticListableBeanFactory(Map.of("checkout", checkout(gateway)));
        var sweeps = new AbandonedPayments(beans.getBeanProvider(Checkout.class), Duration.ofMillis(10));
        abandon("stuck");
        abandon("next");
        sweeps.start();
        try {
            await(() -> recorded.contains("next"));
            abandon("later");
            await(() -> recorded.contains("later"));
            assertEquals(1, gateway.stuckCalls.get());
            gateway.reply.complete(null);
            await(() -> recorded.contains("stuck") && ledger.openPayments(Duration.ZERO).isEmpty());
        } finally {
            sweeps.stop();
            gateway.reply.complete(null);
        }
    }

    private Checkout checkout(Gateway gateway) {
        return ledger.checkout(gateway, (tx, order) -> Optional.of(new Price("EUR", 5)), (tx, attempt) -> recorded.add(attempt.order()));
    }

    /** Leaves an open attempt that is old enough for a sweep. */
    private void abandon(String order) {
        String attempt = checkout(new Stuck(Duration.ofDays(1), null, null)).pay(order).attempt().attemptId();
        jdbc.update("UPDATE " + schema + ".payment_attempt SET started_at_ms = started_at_ms - 600000 WHERE attempt_id::text = ?", attempt);
    }
}
