package leasestore.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import leasestore.client.Lease;
import leasestore.junit.LeaseStoreExtension;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** The client's close timeout is zero here, so only the order of the shutdown can keep a lease. */
class ShutdownTest {
    @RegisterExtension
    final LeaseStoreExtension store = new LeaseStoreExtension();

    static class Work {
        final CompletableFuture<Lease> entered = new CompletableFuture<>();
        final CompletableFuture<Void> finish = new CompletableFuture<>();
        final List<Boolean> validAtEnd = new CopyOnWriteArrayList<>();

        void run() {
            entered.complete(Leases.current());
            finish.join();
            validAtEnd.add(Leases.current().isValid());
        }
    }

    @EnableAsync
    static class AsyncJob {
        @Async
        @WithLease(name = "job", ttl = "1h")
        public void run(Work work) {
            work.run();
        }
    }

    @EnableScheduling
    static class ScheduledJob {
        private final Work work;

        ScheduledJob(Work work) {
            this.work = work;
        }

        @Scheduled(fixedDelay = 3_600_000)
        @WithLease(name = "job", ttl = "1h")
        public void run() {
            work.run();
        }
    }

    /** The application's own executor is created before the client, and so would be destroyed after it. */
    static class OwnExecutor {
        @Bean
        ThreadPoolTaskScheduler taskExecutor() {
            var executor = new ThreadPoolTaskScheduler();
            executor.setWaitForTasksToCompleteOnShutdown(true);
            executor.setAwaitTerminationSeconds(3_600);
            return executor;
        }
    }

    private ConfigurableApplicationContext start(Class<?> job, String executor) {
        var application = Fixtures.application(store, Work.class, job).properties("lease-store.close-timeout=0s", "spring.task.execution.pool.core-size=1");
        if (executor.equals("own")) {
            application.sources(OwnExecutor.class);
        } else if (!executor.equals("default")) {
            String prefix = "spring.task." + executor + ".shutdown.";
            application.properties(prefix + "await-termination=true", prefix + "await-termination-period=1h");
        }
        return application.run();
    }

    private static boolean awaitsTasks(Thread closer) {
        return closer.getState() == Thread.State.TIMED_WAITING
            && Arrays.toString(closer.getStackTrace()).matches(".*(awaitTerminationIfNecessary|LifecycleGroup.stop).*");
    }

    private List<Boolean> closeDuringWork(ConfigurableApplicationContext context) throws Exception {
        Work work = context.getBean(Work.class);
        work.entered.get();
        var closer = new Thread(context::close);
        closer.start();
        try {
            Fixtures.await(() -> awaitsTasks(closer));
            assertTrue(Fixtures.isHeld(store, "job"));
        } finally {
            work.finish.complete(null);
            closer.join();
        }
        assertFalse(Fixtures.isHeld(store, "job"));
        return work.validAtEnd;
    }

    @ParameterizedTest
    @ValueSource(strings = {"own", "execution"})
    void runningAndQueuedAsyncCallsFinishUnderTheirLeases(String executor) throws Exception {
        var context = start(AsyncJob.class, executor);
        context.getBean(AsyncJob.class).run(context.getBean(Work.class));
        context.getBean(AsyncJob.class).run(context.getBean(Work.class));
        assertEquals(List.of(true, true), closeDuringWork(context));
    }

    @ParameterizedTest
    @ValueSource(strings = {"own", "scheduling", "default"})
    void aScheduledCallFinishesUnderItsLease(String executor) throws Exception {
        assertEquals(List.of(true), closeDuringWork(start(ScheduledJob.class, executor)));
    }

    @Test
    void workThatSpringGivesUpOnLeavesItsLeaseToExpire() throws Exception {
        var work = new Work();
        try {
            try (var context = Fixtures.application(store, AsyncJob.class)
                .run("--lease-store.close-timeout=0s",
                    "--spring.task.execution.shutdown.await-termination=true")) {
                context.getBean(AsyncJob.class).run(work);
                work.entered.get();
            }
            assertFalse(work.entered.get().isValid());
            assertTrue(Fixtures.isHeld(store, "job"));
        } finally {
            work.finish.complete(null);
        }
    }
}
