package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.zaxxer.hikari.HikariDataSource;
import java.nio.file.Path;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.Function;
import java.util.stream.Stream;
import leasestore.client.FenceClient;
import leasestore.client.TestStore;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Named;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.PropertyNamingStrategies;
import tools.jackson.databind.cfg.EnumFeature;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.node.ObjectNode;

/** Runs the cases that every interface of the ledger shares. reward-ledger/src/rewards/tests.rs describes their format. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class RewardCasesTest {
    private static final String DATABASE = "test_" + UUID.randomUUID().toString().replace("-", "");
    private static final JsonMapper JSON = JsonMapper.builder().propertyNamingStrategy(PropertyNamingStrategies.SNAKE_CASE)
        .enable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES).enable(EnumFeature.WRITE_ENUMS_TO_LOWERCASE).build();

    record Case(String name, List<Step> steps, Map<String, Long> balances) {}

    record Step(String call, String player, String event, Map<String, Long> items, Map<String, Long> cost, String sourceKey,
                Boolean sourceOnce, Map<String, String> metadata, JsonNode expect) {
        Step {
            items = items == null ? Map.of() : items;
            metadata = metadata == null ? Map.of() : metadata;
        }
    }

    private static TestStore store;
    private static FenceClient client;
    private static HikariDataSource pool;
    private static Ledger ledger;

    @BeforeAll
    static void install() throws SQLException {
        onServer("CREATE DATABASE " + DATABASE);
        store = TestStore.start();
        client = FenceClient.connect(store.address());
        pool = new HikariDataSource();
        pool.setJdbcUrl(System.getenv("JDBC_URL").replaceFirst("(//[^/]*/)[^?]*", "$1" + DATABASE));
        pool.setMaximumPoolSize(1);
        ledger = Ledger.create(client, pool);
        ledger.installSchema();
        execute("""
            CREATE TABLE wallet (player text, item text, balance bigint NOT NULL, PRIMARY KEY (player, item));
            CREATE FUNCTION credit(entry ledger.ledger_entry) RETURNS bigint LANGUAGE sql AS $$
                INSERT INTO wallet VALUES (entry.player_id, entry.item, entry.amount)
                ON CONFLICT (player, item) DO UPDATE SET balance = wallet.balance + entry.amount RETURNING balance $$;
            SELECT ledger.ledger_set_wallet('credit', spends => true)""");
    }

    @AfterAll
    static void remove() throws SQLException {
        pool.close();
        client.close();
        store.close();
        onServer("DROP DATABASE " + DATABASE + " WITH (FORCE)");
    }

    static Stream<Named<Case>> cases() {
        Case[] cases = JSON.readValue(Path.of("../../../reward-ledger/tests/data/reward-cases.json"), Case[].class);
        return Stream.of(cases).map(each -> Named.of(each.name, each));
    }

    @ParameterizedTest
    @MethodSource("cases")
    void holdsInAutocommitMode(Case tested) {
        run(tested, RewardCasesTest::send);
    }

    @ParameterizedTest
    @MethodSource("cases")
    void holdsInTransactions(Case tested) {
        run(tested, step -> ledger.transaction("cases", tx -> send(step)));
    }

    private static void run(Case tested, Function<Step, ObjectNode> sender) {
        execute("SELECT ledger.ledger_clear_for_test('" + DATABASE + "'); DELETE FROM wallet");
        for (Step step : tested.steps) {
            ObjectNode found = resultOrError(step, sender);
            if (found != null && !found.has("error")) {
                found.retain(step.expect.propertyNames());
            }
            // Parsing gives equal numbers the same type.
            assertEquals(step.expect, JSON.readTree(JSON.writeValueAsString(found)), step.toString());
        }
        String balance = "SELECT coalesce(sum(balance), 0) FROM wallet WHERE player = '42' AND item = ?";
        tested.balances.forEach((item, expected) ->
            assertEquals(List.of(expected), ledger.withoutLease(tx -> tx.query(balance, row -> row.getLong(1), item)), item));
    }

    private static ObjectNode resultOrError(Step step, Function<Step, ObjectNode> sender) {
        try {
            return sender.apply(step);
        } catch (IllegalArgumentException invalid) {
            return error("invalid");
        } catch (InsufficientBalanceException insufficient) {
            return error("insufficient_balance").put("item", insufficient.item());
        } catch (ClaimVoidedException voided) {
            return error("voided");
        } catch (ConflictException conflict) {
            return error("conflict").put("subject", conflict.constraint());
        } catch (WalletRejectedException rejected) {
            return error("rejected");
        }
    }

    private static ObjectNode send(Step step) {
        return switch (step.call) {
            case "grant" -> fields(ledger.grant(grantOf(step)));
            case "spend" -> describe(ledger.spend(Spend.of(step.player, step.event).costs(step.cost).items(step.items)));
            case "void_event" -> describe(ledger.voidEvent(step.player, step.event, "refunded"));
            case "void_source" -> describe(ledger.voidSource(step.sourceKey, "refunded"));
            case "get" -> ledger.get(step.player, step.event).map(RewardCasesTest::describe).orElse(null);
            default -> throw new AssertionError("unknown call " + step.call);
        };
    }

    private static Grant grantOf(Step step) {
        Grant grant = Grant.of(step.player, step.event).items(step.items);
        for (var entry : step.metadata.entrySet()) {
            grant = grant.metadata(entry.getKey(), entry.getValue());
        }
        grant = step.sourceKey == null ? grant : grant.sourceKey(step.sourceKey);
        return step.sourceOnce == null ? grant : grant.sourceOnce(step.sourceOnce);
    }

    /** The result has no delivery, because a spend always goes to the wallet. */
    private static ObjectNode describe(SpendResult result) {
        return fields(result).put("delivery", result.applied() ? "wallet" : null);
    }

    private static ObjectNode describe(VoidResult result) {
        return fields(result).put("was_granted", result.wasGranted()).putPOJO("owed", result.owed());
    }

    private static ObjectNode describe(Reward reward) {
        return fields(reward).put("voided", reward.status() == Reward.Status.VOIDED).putPOJO("cost", reward.cost()).putPOJO("owed", reward.owed());
    }

    private static ObjectNode fields(Record result) {
        return JSON.valueToTree(result);
    }

    private static ObjectNode error(String kind) {
        return JSON.createObjectNode().put("error", kind);
    }

    private static void execute(String sql) {
        ledger.withoutLease(tx -> tx.connection().createStatement().execute(sql));
    }

    private static void onServer(String sql) throws SQLException {
        try (var connection = DriverManager.getConnection(System.getenv("JDBC_URL"))) {
            connection.createStatement().execute(sql);
        }
    }
}
