package com.example.pauses;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import leasestore.client.TestStore;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** Stops the guide's service at each step of a payment. JDBC_URL must allow creating a role and a database. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class PauseTest {
    private static final Duration TTL = Duration.ofSeconds(2);
    private static final boolean CHECK_TIMES = "1".equals(System.getenv("LEASE_TEST_CHECK_TIMES"));

    private final String name = "shop_" + UUID.randomUUID().toString().replace("-", "");
    private final String url = System.getenv("JDBC_URL").replaceFirst("(//[^/]+/).*", "$1" + name + "?user=" + name);
    private final JdbcClient admin = JdbcClient.create(new DriverManagerDataSource(System.getenv("JDBC_URL")));
    private final JdbcClient jdbc = JdbcClient.create(new DriverManagerDataSource(url));
    private int orders;

    @BeforeEach
    void createDatabase() {
        admin.sql("CREATE ROLE " + name + " LOGIN").update();
        admin.sql("CREATE DATABASE " + name + " OWNER " + name).update();
    }

    @AfterEach
    void dropDatabase() {
        admin.sql("DROP DATABASE " + name + " WITH (FORCE)").update();
        admin.sql("DROP ROLE " + name).update();
    }

    @Test
    @Timeout(480)
    void anOrderIsChargedOnceWhereverTheServiceStops() throws Exception {
        try (var store = TestStore.start();
             var first = new ServiceProcess(store.address(), url, TTL);
             var successor = new ServiceProcess(store.address(), url, Duration.ofSeconds(30))) {
            first.awaitPort();
            countChargesAndWrites();
            assertEquals("APPROVED", successor.pay(newOrder(), 0).get());

            var steps = new ArrayList<String>();
            while (true) {
                String order = newOrder();
                CompletableFuture<String> reply = first.pay(order, steps.size() + 1);
                CompletableFuture.anyOf(reply, first.stopped()).get();
                if (first.stopped().isDone()) {
                    steps.add(first.stopped().get());
                    takeOver(first, successor, order, reply);
                } else if (reply.get().equals("APPROVED")) {
                    break;
                } else {
                    // On an overloaded host, the short lease can expire before the step is reached.
                    assertEquals("LeaseLostException", reply.get());
                }
            }
            assertTrue(steps.contains("after charge"), steps.toString());
            assertEquals(2, Collections.frequency(steps, "after commit"), steps.toString());
        }
    }

    private void takeOver(ServiceProcess first, ServiceProcess successor, String order, CompletableFuture<String> reply) throws Exception {
        long stoppedAt = System.nanoTime();
        String step = first.stopped().get();
        String where = order + ", stopped " + step;

        // Nothing has ended the stopped transaction yet, so an order that it blocked would never finish.
        assertEquals("APPROVED", successor.pay(newOrder(), 0).get(), where);
        checkTime(stoppedAt, Duration.ofSeconds(1), where + ": another order");
        assertEquals("APPROVED", successor.pay(order, 0).get(), where);
        checkTime(stoppedAt, TTL.plusSeconds(2), where + ": the successor");
        assertEquals(List.of("paid writes=1 requests=1"), charges(order), where);

        first.resume();
        assertTrue(Set.of("APPROVED", "StaleTokenException", "LeaseLostException").contains(reply.get()), where + ": " + reply.get());
        // Only a pause between the lease's check and the charge repeats the request, with the same key.
        assertEquals(List.of("paid writes=1 requests=" + (step.equals("before charge") ? 2 : 1)), charges(order), where);
        assertEquals("APPROVED", successor.pay(order, 0).get(), where);
    }

    private static void checkTime(long since, Duration limit, String what) {
        Duration taken = Duration.ofNanos(System.nanoTime() - since);
        System.out.println(what + " took " + taken.toMillis() + " ms");
        if (CHECK_TIMES) {
            assertTrue(taken.compareTo(limit) <= 0, what + " took " + taken);
        }
    }

    private void countChargesAndWrites() {
        jdbc.sql("""
            CREATE TABLE charges (key text PRIMARY KEY, order_id text, requests int DEFAULT 1);
            ALTER TABLE orders ADD writes int DEFAULT 0;
            CREATE FUNCTION count_write() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.writes = OLD.writes + 1; RETURN NEW; END';
            CREATE TRIGGER count_write BEFORE UPDATE ON orders FOR EACH ROW EXECUTE FUNCTION count_write()""").update();
    }

    private String newOrder() {
        String order = "order-" + ++orders;
        jdbc.sql("INSERT INTO orders VALUES (?, 1999)").param(order).update();
        return order;
    }

    private List<String> charges(String order) {
        return jdbc.sql("SELECT format('%s writes=%s requests=%s', status, writes, requests) FROM orders JOIN charges ON order_id = id WHERE id = ?")
            .param(order).query(String.class).list();
    }
}
