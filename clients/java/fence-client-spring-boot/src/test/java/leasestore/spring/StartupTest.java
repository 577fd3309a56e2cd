package leasestore.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.annotation.PostConstruct;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Flow;
import java.util.concurrent.Future;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.Stream;
import kotlin.coroutines.Continuation;
import leasestore.client.StoreUnavailableException;
import leasestore.junit.LeaseStoreExtension;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.autoconfigure.aop.AopAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.annotation.Bean;
import org.springframework.core.PriorityOrdered;
import org.springframework.data.domain.Page;
import org.springframework.scheduling.annotation.Async;
import reactor.core.publisher.Mono;

class StartupTest {
    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    static class Invalid {
        @WithLease(name = "")
        public void empty() {}

        @WithLease(name = "a-#id")
        public void withoutBraces(long id) {}

        @WithLease(name = "#{id}")
        public void withoutHash(long id) {}

        @WithLease(name = "#{'a' + #di}")
        public void misspelled(long id) {}

        @WithLease(name = "#{#p1}")
        public void pastTheEnd(long id) {}

        @WithLease(name = "#{#id")
        public void unclosed(long id) {}

        @WithLease(name = "${absent}")
        public void placeholder() {}

        @WithLease(name = "a", ttl = "5ms")
        public void shortTtl() {}

        @WithLease(name = "a", waitUpTo = "0", minHold = "30")
        public void bareHold() {}

        @WithLease(name = "a", ttl = "${absent:3000}")
        public void bareTtl() {}

        @WithLease(name = "a", waitUpTo = "soon")
        public void badWait() {}

        @WithLease(name = "a", minHold = "2s", maxHold = "1s")
        public void holds() {}

        @WithLease(name = "a", skipIfHeld = true)
        public int primitive() {
            return 0;
        }

        @WithLease(name = "a")
        public Mono<String> mono() {
            return null;
        }

        @WithLease(name = "a")
        public Flow.Publisher<String> publisher() {
            return null;
        }

        @WithLease(name = "a-#{#ids}")
        public void list(List<Long> ids) {}

        @WithLease(name = "a")
        public Stream<String> stream() {
            return null;
        }

        @WithLease(name = "a")
        public Future<String> future() {
            return null;
        }

        @WithLease(name = "a")
        public List<CompletableFuture<String>> futures() {
            return null;
        }

        @WithLease(name = "a")
        public Object suspending(Continuation<String> continuation) {
            return null;
        }
    }

    static class BehindInterface implements Supplier<String> {
        @Override
        @WithLease(name = "a")
        public final String get() {
            return Leases.current().name();
        }
    }

    static class BesideInterface extends BehindInterface {
        @WithLease(name = "a")
        public void extra() {}
    }

    static class Bypassed {
        @WithLease(name = "a")
        private void hidden() {}

        @WithLease(name = "a")
        public static void shared() {}

        @WithLease(name = "a")
        public final void closed() {}

        @WithLease(name = "a")
        public void target() {}

        @WithLease(name = "b")
        public void otherName() {
            target();
        }

        public Runnable reference() {
            return this::target;
        }

        @WithLease(name = "a")
        public void sameName() {
            helper();
        }

        public void unleased() {
            helper();
        }

        private void helper() {
            target();
        }
    }

    abstract static class Handler<T> {
        public void receive(T message) {
            handle(message);
        }

        public abstract void handle(T message);
    }

    interface Job {
        void run();

        default void tick() {
            run();
        }
    }

    interface DailyJob extends Job {}

    static class Inheriting extends Handler<String> implements DailyJob {
        @Override
        @WithLease(name = "a")
        public void handle(String message) {}

        @Override
        @WithLease(name = "b")
        public void run() {}

        @WithLease(name = "c-#{#from}")
        public void send(long from, long to) {
            credit(to);
        }

        @WithLease(name = "c-#{#to}")
        public void credit(long to) {}

        @WithLease(name = "d-#{#to}")
        public void credit(String to) {
            credit(Long.parseLong(to));
        }
    }

    static class Overloaded implements Job, Predicate<String> {
        @Override
        @WithLease(name = "player-#{#name.strip()}")
        public boolean test(String name) {
            return test(name.strip(), 1);
        }

        @WithLease(name = "player-#{#id}")
        public boolean test(String id, int times) {
            return Leases.held("player-" + id).isPresent();
        }

        @Override
        @WithLease(name = "job")
        public void run() {}

        @Override
        public void tick() {}
    }

    static class Seeder {
        static boolean hasRun;

        @PostConstruct
        @WithLease(name = "a")
        public void prepare() {
            hasRun = true;
        }
    }

    /** Its dependency is created before proxies are. */
    record EarlyProcessor(Ordinary dependency) implements BeanPostProcessor, PriorityOrdered {
        @Override
        public int getOrder() {
            return 0;
        }
    }

    static class EarlyConfiguration {
        @Bean
        static EarlyProcessor processor(Ordinary dependency) {
            return new EarlyProcessor(dependency);
        }
    }

    static class Ordinary {
        Ordinary proxy;

        @WithLease(name = "a")
        public void one() {}

        @WithLease(name = "a")
        public void all(List<String> items) {
            one();
            items.forEach(item -> repeat(item.length()));
        }

        private void repeat(int times) {
            if (times > 0) {
                one();
                repeat(times - 1);
            }
        }

        public void throughProxy() {
            proxy.one();
        }

        @WithLease(name = "a-#{#ids[0]}")
        public Page<String> page(List<Long> ids) {
            return Page.empty();
        }

        @Async
        @WithLease(name = "a")
        public Future<String> inBackground() {
            return CompletableFuture.completedFuture("done");
        }
    }

    private static String failure(SpringApplicationBuilder application) {
        var message = new StringBuilder();
        Fixtures.warnings(() -> message.append(assertThrows(RuntimeException.class, () -> application.run().close()).getMessage()));
        return message.toString();
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void everyInvalidAnnotationIsReported(boolean lazy) {
        String message = failure(Fixtures.application(STORE, Invalid.class).lazyInitialization(lazy));
        Fixtures.assertContains("empty: the name is empty", message);
        Fixtures.assertContains("withoutBraces: write a parameter as", message);
        Fixtures.assertContains("withoutHash: id is not a parameter", message);
        Fixtures.assertContains("misspelled: #di is not a parameter", message);
        Fixtures.assertContains("pastTheEnd: #p1 is not a parameter", message);
        Fixtures.assertContains("unclosed: Expression", message);
        Fixtures.assertContains("placeholder: Could not resolve", message);
        Fixtures.assertContains("shortTtl: ttl must be at least 21 ms", message);
        Fixtures.assertContains("bareHold: minHold needs a unit: write 30s or 30ms", message);
        Fixtures.assertContains("bareTtl: ttl needs a unit", message);
        Fixtures.assertContains("badWait: 'soon' is not a valid duration", message);
        Fixtures.assertContains("holds: minHold is longer", message);
        Fixtures.assertContains("primitive: skipIfHeld has no int", message);
        Fixtures.assertContains("mono: a reactive result", message);
        Fixtures.assertContains("publisher: a reactive result", message);
        Fixtures.assertContains("list: #ids is a collection", message);
        Fixtures.assertContains("stream: a result of type java.util.stream.Stream<java.lang.String> can do its work after", message);
        Fixtures.assertContains("future: a result of type", message);
        Fixtures.assertContains("futures: a result of type", message);
        Fixtures.assertContains("suspending: a Kotlin suspend function", message);
    }

    @Test
    void anInterfaceProxyInterceptsOnlyTheInterface() {
        try (var context = Fixtures.application(STORE, BehindInterface.class).run()) {
            assertEquals("a", context.getBean(Supplier.class).get());
        }
        Fixtures.assertContains("extra: the bean has an interface proxy", failure(Fixtures.application(STORE, BesideInterface.class)));
    }

    @Test
    void aMethodThatWouldRunWithoutItsLeaseIsRefused() {
        String message = failure(Fixtures.application(STORE, Bypassed.class));
        Fixtures.assertContains("hidden: a proxy cannot intercept a private", message);
        Fixtures.assertContains("shared: a proxy cannot intercept a static", message);
        Fixtures.assertContains("closed: a proxy cannot intercept a final", message);
        Fixtures.assertContains("target: the call from helper and otherName and reference in the same bean", message);
    }

    @Test
    void soIsOneThatASupertypeCalls() {
        String message = failure(Fixtures.application(STORE, Inheriting.class, AopAutoConfiguration.class));
        Fixtures.assertContains("handle: the call from receive in the same bean", message);
        Fixtures.assertContains("run: the call from tick in the same bean", message);
        Fixtures.assertContains("credit: the call from credit and send in the same bean", message);
    }

    @Test
    void anOverloadCanSpellTheSameNameDifferently() {
        try (var context = Fixtures.application(STORE, Overloaded.class, AopAutoConfiguration.class).run()) {
            assertTrue(context.getBean(Overloaded.class).test(" ann "));
        }
    }

    @Test
    void anInitMethodIsRefusedBeforeItRuns() {
        Fixtures.assertContains("prepare: Spring calls init", failure(Fixtures.application(STORE, Seeder.class)));
        assertFalse(Seeder.hasRun);
    }

    @Test
    void aBeanThatIsCreatedTooEarlyForAProxyIsRefused() {
        Fixtures.assertContains("has no proxy", failure(Fixtures.application(STORE, Ordinary.class, EarlyConfiguration.class)));
    }

    @Test
    void ordinaryMethodsStartWithoutAWarning() {
        assertEquals("", Fixtures.warnings(() -> {
            try (var context = Fixtures.application(STORE, Ordinary.class).run()) {
                assertEquals(Page.empty(), context.getBean(Ordinary.class).page(List.of(1L)));
            }
        }));
    }

    @Test
    void aMockGetsOnlyAWarning() {
        var application = Fixtures.application(STORE).initializers(context -> context.getBeanFactory().registerSingleton("mock", new BehindInterface()));
        Fixtures.assertContains("mock has no proxy", Fixtures.warnings(() -> application.run().close()));
    }

    @Test
    void theApplicationStartsWhileTheStoreIsDown() throws Exception {
        // A socket that is bound but does not listen refuses connections.
        try (var down = new Socket()) {
            down.bind(new InetSocketAddress("127.0.0.1", 0));
            try (var context = Fixtures.application(STORE, ScheduledTest.Jobs.class)
                .run("--lease-store.addresses=127.0.0.1:" + down.getLocalPort(), "--lease-store.operation-timeout=100ms")) {
                assertThrows(StoreUnavailableException.class, context.getBean(ScheduledTest.Jobs.class)::later);
            }
        }
    }
}
