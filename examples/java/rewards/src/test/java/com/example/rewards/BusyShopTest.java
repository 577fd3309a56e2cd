package com.example.rewards;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Phaser;
import java.util.stream.Stream;
import leasestore.junit.LeaseStoreExtension;
import leasestore.ledger.Ledger;
import leasestore.spring.WithLease;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Calls that take their connection first compete with calls that take their lease first, on HikariCP's default pool. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class BusyShopTest {
    static class Transactions {
        @Transactional
        public void run(Runnable work) {
            work.run();
        }

        @WithLease(name = "lock:player-#{#player}", waitUpTo = "10s", allowEarlierReads = true)
        public void underLease(long player, Runnable work) {
            work.run();
        }
    }

    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    private static List<ConfigurableApplicationContext> shops;

    @BeforeAll
    static void start() {
        String url = TestDatabase.create();
        shops = Stream.generate(() -> new SpringApplicationBuilder(RewardsApplication.class, Transactions.class)
            .run("--spring.datasource.url=" + url, "--lease-store.addresses=" + STORE.address())).limit(2).toList();
    }

    @AfterAll
    static void stop() {
        shops.forEach(ConfigurableApplicationContext::close);
    }

    /** With two instances, each player's calls go to different ones. */
    @ParameterizedTest
    @CsvSource({
        "purchase, equip, 40, 40, 1",
        "purchase, equip, 400, 400, 1",
        "purchase, equip, 100, 100, 2",
        "purchase, equip, 40, 1, 1",
        "purchase, unequip, 40, 40, 1",
        "purchase, unequip, 100, 100, 2",
        "purchase, unshared reward, 100, 100, 2",
        "joined equip, reward, 60, 1, 1",
        "joined equip, equip, 40, 40, 1",
        "joined unequip, unequip, 40, 40, 1",
        "purchase after commit, equip, 40, 40, 1",
    })
    void allCallsSucceed(String connectionFirst, String leaseFirst, int pairs, int players, int instances) {
        JdbcClient jdbc = shops.get(0).getBean(JdbcClient.class);
        long first = jdbc.sql("SELECT coalesce(max(player), 0) + 1 FROM wallet").query(Long.class).single();
        for (long player = first; player < first + players; player++) {
            shops.get(0).getBean(Shop.class).purchase(player, "start-" + player, Map.of("gold", 50_000L, "sword", 1L));
        }
        var start = new Phaser(2 * pairs);
        var calls = new ArrayList<CompletableFuture<Long>>();
        for (int pair = 0; pair < pairs; pair++) {
            calls.add(inBackground(start, shops.get(pair % instances), connectionFirst, first + pair % players, "sale-" + pair));
            calls.add(inBackground(start, shops.get((pair + 1) % instances), leaseFirst, first + pair % players, "quest-" + pair));
        }
        List<Throwable> errors = calls.stream().map(call -> call.handle((gold, error) -> error).join()).filter(Objects::nonNull).toList();
        assertTrue(errors.isEmpty(), () -> errors.size() + " calls failed, such as " + errors.get(0));
        assertEquals(50_000L * players + calls.stream().mapToLong(CompletableFuture::join).sum(),
            jdbc.sql("SELECT sum(balance) FROM wallet WHERE item = 'gold' AND player >= ?").param(first).query(Long.class).single());
    }

    private static CompletableFuture<Long> inBackground(Phaser start, ConfigurableApplicationContext shop, String kind, long player, String event) {
        return CompletableFuture.supplyAsync(() -> {
            start.arriveAndAwaitAdvance();
            call(shop, kind, player, event);
            return kind.startsWith("purchase") ? -100L : kind.endsWith("reward") ? 500L : 0L;
        }, task -> new Thread(task).start());
    }

    private static void call(ConfigurableApplicationContext context, String kind, long player, String event) {
        Shop shop = context.getBean(Shop.class);
        Equipment equipment = context.getBean(Equipment.class);
        Transactions transactions = context.getBean(Transactions.class);
        Ledger waived = context.getBean(Ledger.class).allowEarlierReads();
        switch (kind) {
            case "equip" -> equipment.equip(player, "sword");
            case "unequip" -> equipment.unequip(player, "sword");
            case "reward" -> shop.reward(player, event);
            case "unshared reward" -> new Shop(context.getBean(Ledger.class).shareStatements(false)).reward(player, event);
            case "purchase" -> transactions.run(() -> assertTrue(shop.sellSword(player, event).fenced()));
            case "joined equip" -> transactions.run(() -> new Equipment(waived, context.getBean(Wallets.class)).equip(player, "sword"));
            case "joined unequip" -> transactions.run(() -> transactions.underLease(player, () -> equipment.unequip(player, "sword")));
            case "purchase after commit" -> transactions.run(() -> afterCommit(() -> shop.sellSword(player, event)));
            default -> throw new IllegalArgumentException(kind);
        }
    }

    private static void afterCommit(Runnable action) {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                action.run();
            }
        });
    }
}
