package leasestore.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import java.util.function.Supplier;
import java.util.stream.Stream;
import leasestore.client.Lease;
import leasestore.client.LeaseHeldException;
import leasestore.client.LeaseLostException;
import leasestore.junit.LeaseStoreExtension;
import org.aspectj.lang.ProceedingJoinPoint;
import org.aspectj.lang.annotation.Around;
import org.aspectj.lang.annotation.Aspect;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.EnableAspectJAutoProxy;
import org.springframework.context.annotation.Import;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.AbstractPlatformTransactionManager;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionTemplate;
import reactor.core.publisher.Mono;

class WithLeaseTest {
    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    private static final String NAME = "lock:player-42";
    private static final List<String> EVENTS = new ArrayList<>();
    private static ConfigurableApplicationContext context;
    private static Service service;

    @ImportAutoConfiguration(LeaseStoreAutoConfiguration.class)
    @EnableTransactionManagement(order = 0)
    @EnableAspectJAutoProxy
    @Import({Service.class, Transactions.class, TimeLimit.class})
    static class Application {}

    /** Leaves the transaction advice at its default order. */
    @EnableAutoConfiguration(excludeName = "org.springframework.boot.autoconfigure.jdbc.DataSourceAutoConfiguration")
    @Import({Service.class, Transactions.class})
    static class DefaultApplication {}

    static class Service {
        @WithLease(name = "${prefix}player-#{#player}", ttl = "${ttl}")
        @Transactional
        public <T> T inTransaction(Object player, Supplier<T> work) {
            return work.get();
        }

        @WithLease(name = "lock:player-#{#p0}", allowEarlierReads = true)
        public <T> T plain(Object player, Supplier<T> work) {
            return work.get();
        }

        @WithLease(name = NAME, allowEarlierReads = true)
        public CompletableFuture<String> later(CompletableFuture<String> work) {
            return work;
        }

        @WithLease(name = NAME)
        public CompletableFuture<String> limited(CompletableFuture<String> work) {
            return work;
        }
    }

    /** Like Resilience4j's time limiter, it fails the future that it got, and returns one of its own. */
    @Aspect
    @Order(Ordered.LOWEST_PRECEDENCE - 2)
    static class TimeLimit {
        @Around("execution(* leasestore.spring.WithLeaseTest.Service.limited(..))")
        Object expire(ProceedingJoinPoint call) throws Throwable {
            var timeout = new TimeoutException();
            ((CompletableFuture<?>) call.proceed()).completeExceptionally(timeout);
            return CompletableFuture.failedFuture(timeout);
        }
    }

    /** Records whether the lease is held at each step of a transaction. */
    @SuppressWarnings("serial")
    static class Transactions extends AbstractPlatformTransactionManager {
        @Override
        protected Object doGetTransaction() {
            return this;
        }

        @Override
        protected void doBegin(Object transaction, TransactionDefinition definition) {
            EVENTS.add("begin " + state());
        }

        @Override
        protected void doCommit(DefaultTransactionStatus status) {
            EVENTS.add("commit " + state());
        }

        @Override
        protected void doRollback(DefaultTransactionStatus status) {
            EVENTS.add("rollback " + state());
        }
    }

    private static String state() {
        try (Lease lease = STORE.client().lease(NAME).tryAcquire().orElse(null)) {
            return lease == null ? "held" : "free";
        }
    }

    @BeforeAll
    static void start() {
        context = run(Application.class);
        service = context.getBean(Service.class);
    }

    private static ConfigurableApplicationContext run(Class<?> application) {
        return new SpringApplicationBuilder(application)
            .properties("lease-store.addresses=" + STORE.address(), "lease-store.default-ttl=2h", "prefix=lock:", "ttl=1h", "spring.main.banner-mode=off")
            .run();
    }

    @AfterAll
    static void stop() {
        context.close();
    }

    @AfterEach
    void nothingIsLeft() {
        EVENTS.clear();
        assertEquals("free", state());
        assertThrows(IllegalStateException.class, Leases::current);
    }

    @Test
    void theLeaseEnclosesTheCommit() {
        Duration remaining = service.inTransaction(42, () -> Leases.current().remaining());
        assertEquals(List.of("begin held", "commit held"), EVENTS);
        assertTrue(remaining.toMinutes() > 50 && remaining.toMinutes() < 60, remaining::toString);
    }

    @Test
    void theLeaseEnclosesTheRollback() {
        assertThrows(ArithmeticException.class, () -> service.inTransaction(42, () -> Math.negateExact(Long.MIN_VALUE)));
        assertEquals(List.of("begin held", "rollback held"), EVENTS);
    }

    @Test
    void theLeaseIsKeptUntilTheCallersTransactionEnds() {
        new TransactionTemplate(context.getBean(Transactions.class))
            .executeWithoutResult(status -> assertSame(service.plain(42, Leases::current), service.plain(42, Leases::current)));
        assertEquals(List.of("begin free", "commit held"), EVENTS);
    }

    @Test
    void aLostLeaseRollsBackTheMethodsTransaction() {
        try (var defaults = run(DefaultApplication.class)) {
            assertThrows(LeaseLostException.class, () -> defaults.getBean(Service.class).inTransaction(42, () -> {
                Leases.current().release();
                return null;
            }));
        }
        assertEquals(List.of("begin held", "rollback free"), EVENTS);
    }

    @Test
    void aLeaseThatEndsAfterTheMethodRollsBackTheCallersTransaction() {
        var caller = new TransactionTemplate(context.getBean(Transactions.class));
        assertThrows(LeaseLostException.class, () -> caller.executeWithoutResult(status -> service.plain(42, Leases::current).release()));
        assertEquals(List.of("begin free", "rollback free"), EVENTS);
    }

    @Test
    void aHeldLeaseStartsNoTransaction() {
        try (Lease held = STORE.client().lease(NAME).acquire()) {
            assertThrows(LeaseHeldException.class, () -> service.inTransaction(42, held::token));
        }
        assertEquals(List.of(), EVENTS);
    }

    @Test
    void nestedCallsReuseANameAndRestoreTheOuterLease() {
        service.plain(42, () -> {
            Lease outer = Leases.current();
            assertSame(outer, service.plain(42, Leases::current));
            assertFalse(service.plain(43, Leases::current).isValid());
            assertSame(outer, Leases.current());
            assertTrue(outer.remaining().toMinutes() > 60);
            return null;
        });
    }

    @Test
    void anUnfinishedResultKeepsTheLease() {
        CompletableFuture<String> result = service.plain(42, CompletableFuture::new);
        assertEquals("held", state());
        result.complete("done");
    }

    @Test
    void theCallerSeesAResultOnlyAfterTheRelease() {
        var work = new CompletableFuture<String>();
        CompletableFuture<String> seen = service.later(work).thenApply(value -> value + " " + state());
        work.complete("done");
        assertEquals("done free", seen.join());

        var failure = new ArithmeticException();
        assertSame(failure, service.later(CompletableFuture.failedFuture(failure)).handle((value, error) -> error).join());
    }

    @Test
    void aCallerThatGivesUpDoesNotEndTheLeaseOfRunningWork() {
        var work = new CompletableFuture<String>();
        service.later(work).cancel(true);
        assertEquals("held", state());
        work.complete("done");
    }

    @Test
    void aParameterStaysText() {
        for (String text : List.of("#{1 + 1}", "${prefix}", "' + T(java.lang.Math).PI + '", "#player")) {
            assertEquals("lock:player-" + text, service.plain(text, Leases::current).name());
        }
    }

    @Test
    void aTimeLimitDoesNotEndTheLeaseOfRunningWork() {
        var work = new CompletableFuture<String>();
        assertTrue(service.limited(work).isCompletedExceptionally());
        assertEquals("held", state());
        work.complete("done");
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aLeaseIsReusedOnlyAfterItsFutureHasCompleted(boolean inTransaction) {
        Supplier<String> calls = () -> {
            var first = new CompletableFuture<String>();
            CompletableFuture<String> result = service.later(first);
            var refusal = assertThrows(IllegalStateException.class, () -> service.later(new CompletableFuture<>()));
            Fixtures.assertContains("Wait for that future", refusal.getMessage());
            CompletableFuture<String> second = result.thenCompose(value -> service.later(CompletableFuture.completedFuture("second")));
            first.complete("first");
            return second.join();
        };
        var caller = new TransactionTemplate(context.getBean(Transactions.class));
        assertEquals("second", inTransaction ? caller.execute(status -> calls.get()) : service.plain(42, calls));
    }

    @Test
    void unfinishedWorkBehindAGeneralTypeIsRefused() {
        Runnable lambda = () -> {};
        var task = new FutureTask<>(WithLeaseTest::state);
        for (Object result : List.of(Mono.empty(), Stream.of(1), lambda, task)) {
            var refusal = assertThrows(IllegalStateException.class, () -> service.plain(42, () -> result));
            Fixtures.assertContains("after the lease was released", refusal.getMessage());
        }
        task.run();
        assertSame(task, service.plain(42, () -> task));
    }

    @Test
    void aNullInTheNameIsRefused() {
        assertTrue(assertThrows(IllegalArgumentException.class, () -> service.plain(null, () -> 1)).getMessage().contains("#p0 is null"));
    }
}
