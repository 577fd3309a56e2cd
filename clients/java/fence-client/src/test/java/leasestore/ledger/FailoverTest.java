package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.URI;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import leasestore.client.Relay;
import leasestore.client.UnknownOutcomeException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Calls end, and the pool recovers, when connections stay open to a server that is no longer the primary. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class FailoverTest extends WalletFixture {
    private static final Duration TIMEOUT = Duration.ofSeconds(4);

    @ParameterizedTest
    @ValueSource(strings = {"shared", "alone", "void", "transaction"})
    void aReadOnlyConnectionFailsOneCall(String way) throws SQLException {
        try (var single = newPool(1)) {
            Ledger tested = Ledger.create(client, single).schema(schema.name());
            try (var connection = single.getConnection()) {
                connection.createStatement().execute("SET default_transaction_read_only = on");
            }
            var error = assertThrows(LedgerException.class, () -> call(tested, way));
            assertEquals("25006", error.sqlState());
            assertTrue(error.isRetryable());
            tested.grant(gold(player, "quest-1"));
        }
        assertEquals(500, totalGold());
    }

    @ParameterizedTest
    @ValueSource(strings = {"shared", "alone", "transaction"})
    void aCallOnASilentConnectionEndsAndFreesThePlayer(String way) throws IOException {
        String server = URI.create(pool.getJdbcUrl().substring("jdbc:".length())).getAuthority();
        try (var single = newPool(1); var relay = new Relay(server)) {
            single.setJdbcUrl(pool.getJdbcUrl().replace(server, "127.0.0.1:" + relay.port()));
            Ledger tested = Ledger.create(client, single).schema(schema.name());
            assertTrue(tested.get(player, "quest-1").isEmpty());
            relay.goSilentAt(way.equals("transaction") ? "ledger_try_grant" : "ledger_grant");
            Class<? extends Exception> expected = way.equals("transaction") ? LedgerException.class : UnknownOutcomeException.class;
            assertFails(expected, start(() -> call(tested.callTimeout(TIMEOUT), way)).orTimeout(25, TimeUnit.SECONDS));
            assertTrue(ledger.grant(gold(player, "quest-1")).applied());
            tested.grant(gold(player, "quest-2"));
        }
        assertEquals(1_000, totalGold());
    }

    @Test
    void aPoolThatNeverAnswersDoesNotKeepThePlayersLease() {
        var waiting = new CompletableFuture<Void>();
        var resumed = new CompletableFuture<Void>();
        Ledger stuck = Ledger.create(client, sourceOf(() -> {
            waiting.complete(null);
            resumed.join();
            return pool.getConnection();
        })).schema(schema.name()).callTimeout(TIMEOUT);
        var late = start(() -> stuck.grant(gold(player, "quest-1")));
        waiting.join();
        ledger.grant(gold(player, "quest-2"));
        resumed.complete(null);
        assertEquals(Map.of("gold", 1_000L), late.join().balances());
    }

    @Test
    void theTimeoutIsValidatedAndLeavesTheApplicationsStatementsAlone() {
        for (Duration invalid : Arrays.asList(null, Duration.ZERO, Duration.ofSeconds(-1), Duration.ofDays(30))) {
            assertThrows(IllegalArgumentException.class, () -> ledger.callTimeout(invalid));
        }
        int afterGrant = ledger.playerTransaction(player, tx -> {
            tx.grant(gold(player, "quest-1"));
            return tx.connection().getNetworkTimeout();
        });
        assertEquals(0, afterGrant);
    }

    private Object call(Ledger tested, String way) {
        Grant grant = gold(player, "quest-1");
        return switch (way) {
            case "shared" -> tested.grant(grant);
            case "alone" -> tested.shareStatements(false).grant(grant);
            case "void" -> tested.voidEvent(player, "quest-1", "refund");
            default -> tested.playerTransaction(player, tx -> tx.grant(grant));
        };
    }
}
