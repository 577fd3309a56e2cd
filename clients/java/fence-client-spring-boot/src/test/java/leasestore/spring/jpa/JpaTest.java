package leasestore.spring.jpa;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import leasestore.client.Lease;
import leasestore.client.LeaseHeldException;
import leasestore.client.LeaseLostException;
import leasestore.junit.LeaseStoreExtension;
import leasestore.spring.Fixtures;
import leasestore.spring.Leases;
import leasestore.spring.WithLease;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Import;
import org.springframework.dao.OptimisticLockingFailureException;
import org.springframework.data.jpa.repository.config.EnableJpaRepositories;
import org.springframework.data.repository.CrudRepository;
import org.springframework.retry.RetryCallback;
import org.springframework.retry.RetryContext;
import org.springframework.retry.RetryListener;
import org.springframework.retry.annotation.Backoff;
import org.springframework.retry.annotation.EnableRetry;
import org.springframework.retry.annotation.Retryable;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** A web application with JPA, open-in-view and spring-retry. */
class JpaTest {
    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    private static ConfigurableApplicationContext context;
    private static Leased leased;
    private static Counters counters;

    @EnableAutoConfiguration
    @EnableJpaRepositories(considerNestedRepositories = true)
    @EnableRetry
    @Import({Leased.class, Other.class, Web.class, Failures.class})
    static class Application {}

    @Entity(name = "Counter")
    static class Counter {
        @Id
        long id = 1;
        int total;
    }

    interface Counters extends CrudRepository<Counter, Long> {}

    static class Leased {
        @WithLease(name = "#{#name}")
        public void run(String name, Runnable work) {
            work.run();
        }

        @WithLease(name = "lost", waitUpTo = "1m", maxHold = "100ms")
        public void afterLoss(Runnable work) {
            Fixtures.await(() -> !Leases.held("lost").orElseThrow().isValid());
            work.run();
        }

        @WithLease(name = "counter", waitUpTo = "1m")
        @Transactional
        public void transaction(Runnable work) {
            work.run();
        }

        @Retryable(backoff = @Backoff(1))
        @WithLease(name = "retried")
        @Transactional
        public void retried(Runnable work) {
            work.run();
        }
    }

    static class Other {
        @Transactional
        public void required(Runnable work) {
            work.run();
        }

        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void requiresNew(Runnable work) {
            work.run();
        }
    }

    @RestController
    static class Web {
        private final Leased service;
        private final Counters repository;

        Web(Leased service, Counters repository) {
            this.service = service;
            this.repository = repository;
        }

        @GetMapping("/")
        public void increment() {
            repository.findById(1L).orElseThrow();
            service.transaction(() -> repository.findById(1L).orElseThrow().total++);
        }

        @GetMapping("/retry")
        public void incrementInTheSecondTry() {
            var tries = new AtomicInteger();
            service.retried(() -> {
                repository.findById(1L).orElseThrow().total++;
                if (tries.incrementAndGet() == 1) {
                    throw new OptimisticLockingFailureException("the counter has changed");
                }
            });
        }
    }

    static class Failures implements RetryListener {
        final List<Class<?>> seen = new ArrayList<>();
        Lease rival;

        @Override
        public <T, E extends Throwable> void onError(RetryContext retry, RetryCallback<T, E> callback, Throwable error) {
            seen.add(error.getClass());
            if (rival != null) {
                rival.close();
            }
        }
    }

    private static ConfigurableApplicationContext run(String... properties) {
        return new SpringApplicationBuilder(Application.class).properties(properties)
            .run("--lease-store.addresses=" + STORE.address(), "--spring.main.web-application-type=servlet");
    }

    @BeforeAll
    static void start() {
        context = run("spring.jpa.open-in-view=true");
        leased = context.getBean(Leased.class);
        counters = context.getBean(Counters.class);
    }

    @AfterAll
    static void stop() {
        context.close();
    }

    @BeforeEach
    void reset() {
        counters.save(new Counter());
        context.getBean(Failures.class).seen.clear();
    }

    private static int total() {
        return counters.findById(1L).orElseThrow().total;
    }

    private static void write() {
        Counter counter = counters.findById(1L).orElseThrow();
        counter.total = 1;
        counters.save(counter);
    }

    private static List<Integer> request(ConfigurableApplicationContext application, String path, int count) {
        var http = HttpClient.newHttpClient();
        String port = application.getEnvironment().getProperty("local.server.port");
        var request = HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + port + path)).build();
        var replies = Stream.generate(() -> http.sendAsync(request, HttpResponse.BodyHandlers.discarding())).limit(count).toList();
        return replies.stream().map(reply -> reply.join().statusCode()).distinct().toList();
    }

    @ParameterizedTest
    @ValueSource(strings = {"other bean", "requires new", "template", "inner lease", "repository"})
    void everyTransactionUnderALostLeaseRollsBack(String kind) {
        Other other = context.getBean(Other.class);
        Runnable transaction = switch (kind) {
            case "other bean" -> () -> other.required(JpaTest::write);
            case "requires new" -> () -> other.required(() -> other.requiresNew(JpaTest::write));
            case "template" -> () -> context.getBean(TransactionTemplate.class).executeWithoutResult(status -> write());
            case "inner lease" -> () -> leased.transaction(JpaTest::write);
            default -> JpaTest::write;
        };
        assertThrows(LeaseLostException.class, () -> leased.afterLoss(transaction));
        assertEquals(0, total());
        leased.run("outer", transaction);
        assertEquals(1, total());
    }

    @Test
    void aReleaseRollsBackOnlyTheTransactionsThatBeganUnderTheLease() {
        leased.run("outer", () -> {
            assertThrows(LeaseLostException.class, () -> context.getBean(Other.class).required(() -> {
                write();
                Leases.current().release();
            }));
            assertEquals(0, total());
            leased.transaction(JpaTest::write);
        });
        assertEquals(1, total());
    }

    @Test
    void aRecordOfTheLossCanStillCommit() {
        leased.afterLoss(() -> {
            Leases.withoutCommitCheck(() -> {
                write();
                return null;
            });
            assertThrows(LeaseLostException.class, counters::deleteAll);
        });
        assertEquals(1, total());
    }

    @Test
    void eachTryHasItsOwnLeaseAndTransaction() {
        Failures failures = context.getBean(Failures.class);
        failures.rival = STORE.client().lease("retried").acquire();
        var leases = new ArrayList<Lease>();
        leased.retried(() -> {
            counters.findById(1L).orElseThrow().total++;
            leases.add(Leases.current());
            leases.get(0).release();
        });
        assertEquals(List.of(LeaseHeldException.class, LeaseLostException.class), failures.seen);
        assertTrue(leases.get(1).token() > leases.get(0).token());
        assertEquals(1, total());
    }

    @Test
    void aRequestIsRetriedUnderOpenInView() {
        assertEquals(List.of(200), request(context, "/retry", 1));
        assertEquals(List.of(OptimisticLockingFailureException.class), context.getBean(Failures.class).seen);
        assertEquals(1, total());
    }

    @Test
    void aChangeToWhatTheControllerReadFailsUnderOpenInView() {
        Fixtures.warnings(() -> assertEquals(List.of(500), request(context, "/", 2)));
        assertEquals(0, total());
    }

    @Test
    void anApplicationMustChooseOpenInView() {
        Fixtures.warnings(() -> {
            var refusal = assertThrows(IllegalStateException.class, () -> run().close());
            Fixtures.assertContains("Set spring.jpa.open-in-view=false", refusal.getMessage());
        });
    }

    @Test
    void withoutOpenInViewNoUpdateIsLost() {
        try (var advised = run("spring.jpa.open-in-view=false")) {
            Counters repository = advised.getBean(Counters.class);
            repository.save(new Counter());
            assertEquals(List.of(200), request(advised, "/", 40));
            assertEquals(40, repository.findById(1L).orElseThrow().total);
        }
    }
}
