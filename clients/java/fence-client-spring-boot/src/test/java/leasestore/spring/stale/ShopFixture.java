package leasestore.spring.stale;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import leasestore.junit.LeaseStoreExtension;
import leasestore.ledger.Checkout;
import leasestore.ledger.Gateway;
import leasestore.ledger.GatewayReply;
import leasestore.ledger.Ledger;
import leasestore.ledger.PaymentAttempt;
import leasestore.ledger.Price;
import leasestore.spring.Fixtures;
import leasestore.spring.WithLease;
import leasestore.spring.stale.Stock.Raffle;
import org.hibernate.Hibernate;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Import;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** A JPA application with a ledger. Each test has its own player, whose lease protects a stock of 100. */
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
abstract class ShopFixture {
    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    enum Form { ANNOTATION, TRANSACTIONAL_ANNOTATION, PLAYER_TRANSACTION }

    @EnableAutoConfiguration
    @Import(Service.class)
    static class Application {}

    static class Service {
        private static final String NAME = "lock:player-#{#player}";

        @WithLease(name = NAME, waitUpTo = "1m")
        public void plain(long player, Runnable work) {
            work.run();
        }

        @WithLease(name = NAME, waitUpTo = "1m", allowEarlierReads = true)
        public void plainWaived(long player, Runnable work) {
            work.run();
        }

        @WithLease(name = NAME, waitUpTo = "1m")
        @Transactional
        public void transactional(long player, Runnable work) {
            work.run();
        }

        @WithLease(name = NAME, waitUpTo = "1m", allowEarlierReads = true)
        @Transactional
        public void transactionalWaived(long player, Runnable work) {
            work.run();
        }

        @WithLease(name = NAME, waitUpTo = "1m")
        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void apart(long player, Runnable work) {
            work.run();
        }

        @WithLease(name = NAME, waitUpTo = "1m", allowEarlierReads = true)
        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void apartWaived(long player, Runnable work) {
            work.run();
        }

        @WithLease(name = NAME, waitUpTo = "1m")
        @Transactional(readOnly = true, isolation = Isolation.REPEATABLE_READ)
        public void reading(long player, Runnable work) {
            work.run();
        }

        @WithLease(name = NAME, waitUpTo = "1m")
        @Transactional(isolation = Isolation.SERIALIZABLE)
        public void serializable(long player, Runnable work) {
            work.run();
        }

        @WithLease(name = NAME, waitUpTo = "1m", fenced = false)
        @Transactional(isolation = Isolation.SERIALIZABLE)
        public void unfenced(long player, Runnable work) {
            work.run();
        }
    }

    final String schema = "test_" + UUID.randomUUID().toString().replace("-", "");
    final String url = databaseUrl() + "&currentSchema=" + schema;
    /** It takes no part in the application's transactions. */
    final JdbcTemplate jdbc = new JdbcTemplate(new DriverManagerDataSource(url));
    ConfigurableApplicationContext context;
    Ledger ledger;
    Service service;
    EntityManager entities;
    long id;

    @BeforeAll
    void start() {
        Ledger.withoutStore(jdbc.getDataSource()).schema(schema).installSchema();
        context = application().run("--lease-store.ledger.schema=" + schema, "--spring.jpa.hibernate.ddl-auto=create-only");
        ledger = context.getBean(Ledger.class);
        ledger.keepBalances();
        service = context.getBean(Service.class);
        entities = SharedEntityManagerCreator.createSharedEntityManager(context.getBean(EntityManagerFactory.class));
    }

    @AfterAll
    void stop() {
        context.close();
        jdbc.execute("DROP SCHEMA " + schema + " CASCADE");
    }

    @BeforeEach
    void createStock() {
        id += 1_000;
        inTransaction(() -> entities.persist(newStock(id)));
    }

    @AfterEach
    void noConnectionIsHeld() {
        assertEquals(0, context.getBean(HikariDataSource.class).getHikariPoolMXBean().getActiveConnections());
    }

    String databaseUrl() {
        return System.getenv("JDBC_URL");
    }

    SpringApplicationBuilder application() {
        return new SpringApplicationBuilder(Application.class).properties("lease-store.addresses=" + STORE.address(), "spring.datasource.url=" + url);
    }

    /** Runs the work under the player's lease, in a transaction. */
    void leased(Form form, Runnable work) {
        switch (form) {
            case ANNOTATION -> service.plain(id, () -> inTransaction(work));
            case TRANSACTIONAL_ANNOTATION -> service.transactional(id, work);
            case PLAYER_TRANSACTION -> inPlayerTransaction(ledger, id, work);
        }
    }

    void waived(Form form, long player, Runnable work) {
        switch (form) {
            case ANNOTATION -> service.plainWaived(player, () -> inTransaction(work));
            case TRANSACTIONAL_ANNOTATION -> service.transactionalWaived(player, work);
            case PLAYER_TRANSACTION -> inPlayerTransaction(ledger.allowEarlierReads(), player, work);
        }
    }

    /** Another thread completes a sale. */
    void rivalSells() {
        CompletableFuture.runAsync(() -> service.transactional(id, this::sell), task -> new Thread(task).start()).join();
    }

    void sell() {
        stock().remaining--;
    }

    void inTransaction(Runnable work) {
        context.getBean(TransactionTemplate.class).executeWithoutResult(status -> work.run());
    }

    void inTransaction(Consumer<TransactionTemplate> settings, Runnable work) {
        var template = new TransactionTemplate(context.getBean(TransactionTemplate.class).getTransactionManager());
        settings.accept(template);
        template.executeWithoutResult(status -> work.run());
    }

    /** Binds an EntityManager as OpenEntityManagerInViewInterceptor does. */
    void inView(Runnable request) {
        EntityManagerFactory factory = context.getBean(EntityManagerFactory.class);
        try (EntityManager ofRequest = factory.createEntityManager()) {
            TransactionSynchronizationManager.bindResource(factory, new EntityManagerHolder(ofRequest));
            request.run();
        } finally {
            TransactionSynchronizationManager.unbindResource(factory);
        }
    }

    Checkout checkout(Runnable duringCharge, Runnable record) {
        var gateway = new Gateway() {
            @Override
            public String name() {
                return "test";
            }

            @Override
            public Duration keyLifetime() {
                return Duration.ofDays(1);
            }

            @Override
            public GatewayReply charge(PaymentAttempt attempt) {
                duringCharge.run();
                return GatewayReply.approved(null, attempt.amount());
            }

            @Override
            public Optional<GatewayReply> status(PaymentAttempt attempt) {
                return Optional.empty();
            }
        };
        return ledger.checkout(gateway, (tx, order) -> Optional.of(new Price("EUR", 5)), (tx, attempt) -> record.run());
    }

    Stock stock() {
        return (Stock) Hibernate.unproxy(entities.find(Stock.class, id));
    }

    /** Reads a raffle, for which a rival then buys a ticket. Returns the step that buys another. */
    Runnable readRaffleBeforeRival() {
        jdbc.update("INSERT INTO raffle (id, buyers) VALUES (?, '{}')", id);
        entities.find(Raffle.class, id);
        jdbc.update("UPDATE raffle SET buyers = jsonb_build_object('names', ARRAY['rival']) WHERE id = ?", id);
        return () -> entities.find(Raffle.class, id).buyers.names.add("ann");
    }

    String tickets() {
        return jdbc.queryForObject("SELECT buyers->>'names' FROM raffle WHERE id = ?", String.class, id);
    }

    int remaining() {
        return jdbc.queryForObject("SELECT remaining FROM stock WHERE id = ?", Integer.class, id);
    }

    static Stock newStock(long key) {
        var stock = new Stock();
        stock.id = key;
        return stock;
    }

    static void assertRefused(String reason, Executable action) {
        Throwable cause = NestedExceptionUtils.getMostSpecificCause(assertThrows(RuntimeException.class, action));
        Fixtures.assertContains(reason, cause.getMessage());
    }

    private static void inPlayerTransaction(Ledger ledger, long player, Runnable work) {
        ledger.playerTransaction(player, tx -> {
            work.run();
            return null;
        });
    }
}
