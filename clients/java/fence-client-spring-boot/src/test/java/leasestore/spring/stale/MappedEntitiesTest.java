package leasestore.spring.stale;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import leasestore.spring.stale.Stock.Sale;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.data.jpa.repository.JpaRepository;
import org.springframework.data.jpa.repository.support.SimpleJpaRepository;

/** An object that the application has built can be saved if its session has read the row under the lease. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class MappedEntitiesTest extends ShopFixture {
    private static final String EARLIER_COPY = "Read it inside the leased method";
    private static final String UNREAD_ROW = "new objects with natural keys";

    private record Product(long id, int remaining) {
        static Product of(Stock stock) {
            return new Product(stock.id, stock.remaining);
        }

        Product sellOne() {
            return new Product(id, remaining - 1);
        }

        Stock toEntity() {
            Stock stock = newStock(id);
            stock.remaining = remaining;
            return stock;
        }
    }

    @ParameterizedTest
    @EnumSource
    void concurrentSalesOfAMappedObjectAllCount(Form form) {
        Runnable tenSales = () -> IntStream.range(0, 10).forEach(sale -> leased(form, this::sellMapped));
        List<CompletableFuture<Void>> sellers =
            Stream.generate(() -> CompletableFuture.runAsync(tenSales, task -> new Thread(task).start())).limit(4).toList();
        sellers.forEach(CompletableFuture::join);
        assertEquals(60, remaining());
    }

    @ParameterizedTest
    @ValueSource(strings = {"twice", "flushed", "proxy", "query", "cascade", "collection"})
    void anyReadUnderTheLeaseCounts(String kind) {
        service.transactional(id, () -> {
            switch (kind) {
                case "twice" -> stocks().save(Product.of(stock()).toEntity());
                case "flushed" -> stocks().saveAndFlush(new Product(id, stock().remaining + 5).toEntity());
                case "proxy" -> entities.getReference(Stock.class, id);
                case "query" -> stocks().findAll();
                default -> {}
            }
            Stock mapped = new Product(stock().id, 99).toEntity();
            mapped.sizes = Map.of("small", kind.equals("collection") ? 2 : 1);
            entities.merge(kind.equals("cascade") ? saleOf(mapped) : mapped);
        });
        assertEquals(99, remaining());
        inTransaction(() -> assertEquals(kind.equals("collection") ? 2 : 1, stock().sizes.get("small")));
    }

    @Test
    void aMappedObjectCanBeDeleted() {
        service.transactional(id, () -> stocks().delete(Product.of(stock()).toEntity()));
        assertEquals(0, jdbc.queryForObject("SELECT count(*) FROM stock WHERE id = ?", Integer.class, id));
    }

    @ParameterizedTest
    @EnumSource
    void readingTheRowAgainDoesNotExcuseAnObjectThatWasLoadedEarlier(Form form) {
        Stock inserted = newStock(id + 1);
        inTransaction(() -> entities.persist(inserted));
        var proxy = new AtomicReference<Stock>();
        inTransaction(() -> {
            proxy.set(entities.getReference(Stock.class, id));
            stock();
        });
        List<Stock> copies = List.of(stock(), CompletableFuture.supplyAsync(this::stock).join(), inserted, proxy.get());
        rivalSells();
        for (Stock copy : copies) {
            assertRefused(EARLIER_COPY, () -> leased(form, () -> {
                stocks().findAllById(List.of(id, id + 1));
                entities.merge(copy);
            }));
        }
        assertEquals(99, remaining());
    }

    @Test
    void aRowThatOpenInViewHasCachedDoesNotCount() {
        inView(() -> {
            stock();
            rivalSells();
            assertRefused(EARLIER_COPY, () -> service.transactional(id, this::sellMapped));
        });
        assertEquals(99, remaining());
    }

    /** The merge of the sale loads the stock too, before it cascades. */
    @Test
    void norDoesARowThatTheParentsMergeHasLoaded() {
        var sale = new AtomicReference<Sale>();
        Stock mapped = Product.of(stock()).toEntity();
        inTransaction(() -> sale.set(entities.merge(saleOf(stock()))));
        rivalSells();
        assertRefused(UNREAD_ROW, () -> service.plain(id, () -> {
            Sale read = entities.find(Sale.class, sale.get().id);
            read.stock = mapped;
            inTransaction(() -> entities.merge(read));
        }));
        assertEquals(99, remaining());
    }

    @ParameterizedTest
    @EnumSource
    void aJobMustReadTheRowsThatItsNewObjectsReplace(Form form) {
        leased(form, () -> importStock(10));
        assertRefused(UNREAD_ROW, () -> leased(form, () -> importStock(20)));
        assertEquals(List.of(10, 10), imported());
        leased(form, () -> {
            stocks().findAllById(List.of(id + 1, id + 2));
            importStock(30);
        });
        assertEquals(List.of(30, 30), imported());
    }

    /** The manual states this limit. */
    @Test
    void anEarlierCopyOfTheApplicationsOwnIsNotRecognized() {
        Stock mapped = Product.of(stock()).toEntity();
        rivalSells();
        service.transactional(id, () -> {
            stock();
            stocks().save(mapped);
        });
        assertEquals(100, remaining());
    }

    private void sellMapped() {
        JpaRepository<Stock, Long> stocks = stocks();
        Product product = Product.of(stocks.findById(id).orElseThrow());
        stocks.save(product.sellOne().toEntity());
    }

    private void importStock(int remaining) {
        stocks().saveAll(List.of(new Product(id + 1, remaining).toEntity(), new Product(id + 2, remaining).toEntity()));
    }

    private List<Integer> imported() {
        return jdbc.queryForList("SELECT remaining FROM stock WHERE id - ? IN (1, 2)", Integer.class, id);
    }

    private JpaRepository<Stock, Long> stocks() {
        return new SimpleJpaRepository<>(Stock.class, entities);
    }

    private static Sale saleOf(Stock stock) {
        var sale = new Sale();
        sale.stock = stock;
        return sale;
    }
}
