package leasestore.spring.stale;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import jakarta.persistence.EntityManager;
import jakarta.persistence.PersistenceContext;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.stream.IntStream;
import leasestore.ledger.Ledger;
import leasestore.spring.Fixtures;
import leasestore.spring.WithLease;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.transaction.annotation.Transactional;

/** The manual's orders, which need a lease for each line, and must take all of their lines or none. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class OrderLinesTest extends ShopFixture {
    record Line(long product, int quantity) {
        String leaseName() {
            return "stock:" + product;
        }
    }

    static class SoldOut extends RuntimeException {
        private static final long serialVersionUID = 1;
    }

    static class Inventory {
        @PersistenceContext
        private EntityManager entities;

        @WithLease(name = "stock:#{#line.product}", waitUpTo = "1m")
        @Transactional
        public void decrement(Line line) {
            take(entities.find(Stock.class, line.product()), line.quantity());
        }
    }

    static class Orders {
        @Autowired
        private Ledger ledger;
        @Autowired
        private Inventory inventory;

        public void place(List<Line> lines) {
            List<String> names = lines.stream().map(Line::leaseName).distinct().toList();
            ledger.transaction(names, tx -> {
                lines.forEach(inventory::decrement);
                return null;
            });
        }
    }

    static class WaivedInventory {
        @PersistenceContext
        private EntityManager entities;

        @WithLease(name = "stock:#{#line.product}", waitUpTo = "1m", allowEarlierReads = true)
        @Transactional
        public void decrement(Line line) {
            take(entities.find(Stock.class, line.product()), line.quantity());
        }
    }

    static class OrdersWithoutLedger {
        @Autowired
        private WaivedInventory inventory;

        @Transactional
        public void place(List<Line> lines) {
            lines.stream().sorted(Comparator.comparing(Line::leaseName)).forEach(inventory::decrement);
        }
    }

    @Override
    SpringApplicationBuilder application() {
        return super.application().sources(Inventory.class, Orders.class, WaivedInventory.class, OrdersWithoutLedger.class);
    }

    @BeforeEach
    void createScarceStock() {
        jdbc.update("INSERT INTO stock (id, remaining) VALUES (?, 10)", id + 1);
    }

    @Test
    void theRefusalKeepsTheOrdersTransaction() {
        Inventory inventory = context.getBean(Inventory.class);
        String message = assertThrows(IllegalStateException.class, () -> inTransaction(() -> inventory.decrement(new Line(id, 1)))).getMessage();
        Fixtures.assertContains("Move the lease", message);
        Fixtures.assertContains("ledger.transaction(names", message);
        Fixtures.assertContains("Only if the caller reads nothing", message);
        assertFalse(message.contains("Remove"), message);
    }

    @Test
    void theLedgerTakesAllLeasesFirst() {
        assertTenOfTwentyOrdersSell(context.getBean(Orders.class)::place);
    }

    @Test
    void withoutALedgerTheLinesAreSorted() {
        try (var other = super.application().sources(WaivedInventory.class, OrdersWithoutLedger.class).run()) {
            assertTenOfTwentyOrdersSell(other.getBean(OrdersWithoutLedger.class)::place);
        }
    }

    /** The orders name their products in opposite orders, and one of them twice. */
    private void assertTenOfTwentyOrdersSell(Consumer<List<Line>> place) {
        Line plenty = new Line(id, 1);
        Line scarce = new Line(id + 1, 1);
        List<CompletableFuture<Boolean>> orders = IntStream.range(0, 20).mapToObj(order -> CompletableFuture.supplyAsync(() -> {
            try {
                place.accept(order % 2 == 0 ? List.of(plenty, plenty, scarce) : List.of(scarce, plenty, plenty));
                return true;
            } catch (SoldOut refused) {
                return false;
            }
        }, task -> new Thread(task).start())).toList();
        assertEquals(10, orders.stream().filter(CompletableFuture::join).count());
        assertEquals(List.of(80, 0), jdbc.queryForList("SELECT remaining FROM stock WHERE id - ? IN (0, 1) ORDER BY id", Integer.class, id));
    }

    private static void take(Stock stock, int quantity) {
        if (stock.remaining < quantity) {
            throw new SoldOut();
        }
        stock.remaining -= quantity;
    }
}
