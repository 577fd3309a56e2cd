package leasestore.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.zaxxer.hikari.HikariDataSource;
import java.nio.file.Path;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.EnumMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import leasestore.client.FenceClient;
import leasestore.client.TestStore;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Named;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.PropertyNamingStrategies;
import tools.jackson.databind.cfg.EnumFeature;
import tools.jackson.databind.json.JsonMapper;
import tools.jackson.databind.node.ObjectNode;

/** Runs the cases that every interface of the ledger shares. reward-ledger/src/rewards/tests/mod.rs describes their format. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class RewardCasesTest {
    private static final String DATABASE_PREFIX = "test_" + UUID.randomUUID().toString().replace("-", "") + "_";
    private static final JsonMapper JSON = JsonMapper.builder().propertyNamingStrategy(PropertyNamingStrategies.SNAKE_CASE)
        .enable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES).enable(EnumFeature.WRITE_ENUMS_TO_LOWERCASE).build();

    record Case(String name, String needs, List<Step> steps, Map<String, Long> balances, List<String> history) {}

    record Step(String call, String player, String event, Map<String, Long> items, JsonNode cost, String sourceKey, Boolean sourceOnce,
                Map<String, String> metadata, Long refunded, Long price, Integer atOnce, JsonNode expect) {
        Step {
            items = items == null ? Map.of() : items;
            metadata = metadata == null ? Map.of() : metadata;
        }

        Step numbered(int number) {
            String own = event == null ? null : event.replace("{n}", Integer.toString(number));
            return new Step(call, player, own, items, cost, sourceKey, sourceOnce, metadata, refunded, price, null, expect);
        }
    }

    /** Where the balances are, with the SQL that sets that up. */
    enum Balances {
        KEPT("SELECT ledger.ledger_keep_balances()"),
        WALLET_FUNCTION("""
            CREATE FUNCTION credit(entry ledger.ledger_entry) RETURNS bigint LANGUAGE sql AS $$
                INSERT INTO wallet VALUES (entry.player_id, entry.item, entry.amount)
                ON CONFLICT (player, item) DO UPDATE SET balance = wallet.balance + entry.amount RETURNING balance $$;
            SELECT ledger.ledger_set_wallet('credit', spends => true, guarded => false)""");

        private final String setup;

        Balances(String setup) {
            this.setup = setup;
        }

        String database() {
            return DATABASE_PREFIX + name().toLowerCase(Locale.ROOT);
        }
    }

    private static final Map<Balances, HikariDataSource> POOLS = new EnumMap<>(Balances.class);
    private static TestStore store;
    private static FenceClient client;

    @BeforeAll
    static void install() throws SQLException {
        store = TestStore.start();
        client = FenceClient.connect(store.address());
        for (Balances balances : Balances.values()) {
            onServer("CREATE DATABASE " + balances.database());
            var pool = new HikariDataSource();
            pool.setJdbcUrl(System.getenv("JDBC_URL").replaceFirst("(//[^/]*/)[^?]*", "$1" + balances.database()));
            pool.setMaximumPoolSize(2);
            POOLS.put(balances, pool);
            Ledger ledger = Ledger.withoutStore(pool);
            ledger.installSchema();
            execute(ledger, "CREATE TABLE wallet (player text, item text, balance bigint NOT NULL, PRIMARY KEY (player, item)); " + balances.setup);
        }
    }

    @AfterAll
    static void remove() throws SQLException {
        POOLS.values().forEach(HikariDataSource::close);
        client.close();
        store.close();
        for (Balances balances : POOLS.keySet()) {
            onServer("DROP DATABASE " + balances.database() + " WITH (FORCE)");
        }
    }

    static Stream<Arguments> cases() {
        Case[] all = JSON.readValue(Path.of("../../../reward-ledger/tests/data/reward-cases.json"), Case[].class);
        List<Case> cases = Sweep.sample(8, List.of(all));
        return Stream.of(Balances.values()).flatMap(balances -> cases.stream()
            .filter(each -> balances == Balances.KEPT || !"kept_balances".equals(each.needs))
            .map(each -> Arguments.of(Named.of(each.name, each), balances)));
    }

    @ParameterizedTest
    @MethodSource("cases")
    void holdsInAutocommitMode(Case tested, Balances balances) {
        Ledger ledger = emptyLedger(balances);
        run(tested, step -> send(ledger, step));
        assertBalances(tested, ledger, balances);
        assertHistory(tested, ledger);
    }

    @ParameterizedTest
    @MethodSource("cases")
    void holdsInTransactions(Case tested, Balances balances) {
        Ledger ledger = emptyLedger(balances);
        run(tested, step -> ledger.transaction("cases:" + step.event, tx -> send(ledger, step)));
        assertBalances(tested, ledger, balances);
        assertHistory(tested, ledger);
    }

    private static Ledger emptyLedger(Balances balances) {
        Ledger ledger = Ledger.create(client, POOLS.get(balances));
        execute(ledger, "SELECT ledger.ledger_clear_for_test('" + balances.database() + "'); DELETE FROM wallet");
        return ledger;
    }

    private static void run(Case tested, Function<Step, ObjectNode> sender) {
        for (Step step : tested.steps) {
            ObjectNode found = step.atOnce == null ? resultOrError(step, sender) : countReplies(step, sender);
            if (step.atOnce == null && found != null && !found.has("error")) {
                found.retain(step.expect.propertyNames());
            }
            // Parsing gives equal numbers the same type.
            assertEquals(step.expect, JSON.readTree(JSON.writeValueAsString(found)), tested.name + ": " + step);
        }
    }

    private static void assertBalances(Case tested, Ledger ledger, Balances balances) {
        String sql = "SELECT coalesce(sum(balance), 0) FROM wallet WHERE player = '42' AND item = ?";
        tested.balances.forEach((item, expected) -> {
            Long found = balances == Balances.KEPT
                ? ledger.balance(42, item)
                : ledger.withoutLease(tx -> tx.query(sql, row -> row.getLong(1), item)).get(0);
            assertEquals(expected, found, tested.name + ": " + item);
        });
    }

    private static void assertHistory(Case tested, Ledger ledger) {
        if (tested.history != null) {
            assertEquals(tested.history, ledger.history(History.of(42)).entries().stream()
                .map(entry -> entry.kind().name().toLowerCase(Locale.ROOT) + " " + entry.item() + " " + entry.amount()).toList());
        }
    }

    private static ObjectNode countReplies(Step step, Function<Step, ObjectNode> sender) {
        var calls = IntStream.rangeClosed(1, step.atOnce).mapToObj(n -> WalletFixture.start(() -> resultOrError(step.numbered(n), sender))).toList();
        return JSON.valueToTree(calls.stream().map(CompletableFuture::join)
            .collect(Collectors.groupingBy(reply -> reply.get(reply.has("error") ? "error" : "outcome").asString(), Collectors.counting())));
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
        } catch (NotGrantedException early) {
            return error("not_granted");
        }
    }

    private static ObjectNode send(Ledger ledger, Step step) {
        return switch (step.call) {
            case "grant" -> fields(ledger.grant(grantOf(step)));
            case "spend" -> describe(ledger.spend(spendOf(step)));
            case "refund_part" -> fields(ledger.refundPart(step.sourceKey, step.refunded, step.price, "refunded"));
            case "void_event" -> describe(ledger.voidEvent(step.player, step.event, "refunded"));
            case "void_source" -> describe(ledger.voidSource(step.sourceKey, "refunded"));
            case "get" -> ledger.get(step.player, step.event).map(RewardCasesTest::describe).orElse(null);
            case "get_purchase" -> ledger.getPurchase(step.sourceKey).map(RewardCasesTest::describe).orElse(null);
            case "retry_owed" -> describe(step.sourceKey == null ? ledger.retryOwed(step.player, step.event) : ledger.retryOwed(step.sourceKey));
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

    private static Spend spendOf(Step step) {
        Spend spend = Spend.of(step.player, step.event).items(step.items);
        JsonNode from = step.cost.path("from");
        if (from.isArray()) {
            return spend.costInOrder(step.cost.get("amount").asLong(), JSON.treeToValue(from, String[].class));
        }
        for (var entry : step.cost.properties()) {
            spend = spend.cost(entry.getKey(), entry.getValue().asLong());
        }
        return spend;
    }

    /** The result has no delivery, because a spend always goes to the wallet. */
    private static ObjectNode describe(SpendResult result) {
        return fields(result).put("delivery", result.applied() ? "wallet" : null).putPOJO("split", result.split());
    }

    private static ObjectNode describe(VoidResult result) {
        return fields(result).put("was_granted", result.wasGranted()).putPOJO("owed", result.owed());
    }

    private static ObjectNode describe(RetryResult result) {
        return fields(result).put("was_granted", result.wasGranted());
    }

    private static ObjectNode describe(Reward reward) {
        return fields(reward).put("voided", reward.status() == Reward.Status.VOIDED)
            .putPOJO("cost", reward.cost()).putPOJO("owed", reward.owed()).putPOJO("refunded", reward.refunded());
    }

    private static ObjectNode fields(Record result) {
        return JSON.valueToTree(result);
    }

    private static ObjectNode error(String kind) {
        return JSON.createObjectNode().put("error", kind);
    }

    private static void execute(Ledger ledger, String sql) {
        ledger.withoutLease(tx -> tx.connection().createStatement().execute(sql));
    }

    private static void onServer(String sql) throws SQLException {
        try (var connection = DriverManager.getConnection(System.getenv("JDBC_URL"))) {
            connection.createStatement().execute(sql);
        }
    }
}
