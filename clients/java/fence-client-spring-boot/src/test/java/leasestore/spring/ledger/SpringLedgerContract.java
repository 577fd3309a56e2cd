package leasestore.spring.ledger;

import static org.junit.jupiter.api.Assertions.assertDoesNotThrow;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.zaxxer.hikari.HikariDataSource;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import leasestore.client.FenceClient;
import leasestore.client.Lease;
import leasestore.client.LeaseHeldException;
import leasestore.junit.LeaseStoreExtension;
import leasestore.ledger.Checkout;
import leasestore.ledger.ConflictException;
import leasestore.ledger.Gateway;
import leasestore.ledger.GatewayReply;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import leasestore.ledger.LedgerException;
import leasestore.ledger.LedgerTransaction;
import leasestore.ledger.LedgerWork;
import leasestore.ledger.NoTransactionException;
import leasestore.ledger.PaymentAttempt;
import leasestore.ledger.Price;
import leasestore.ledger.RolledBackException;
import leasestore.ledger.StaleTokenException;
import leasestore.spring.Leases;
import leasestore.spring.WithLease;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.transaction.TransactionTimedOutException;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** What holds under both transaction managers. Each subclass writes to the wallet in its own way. */
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
abstract class SpringLedgerContract {
    static class Annotated {
        @WithLease(name = "wallet")
        @Transactional
        public void inTransaction(Runnable work) {
            work.run();
        }

        @WithLease(name = "wallet")
        @Transactional
        public void failUnderLease(Runnable work) throws IOException {
            fail(work);
        }

        @Transactional
        public void fail(Runnable work) throws IOException {
            work.run();
            throw new IOException();
        }

        @Transactional(noRollbackFor = IOException.class)
        public void failAndCommit(Runnable work) throws IOException {
            fail(work);
        }

        @Transactional
        public CompletableFuture<Void> failInFuture(Runnable work) {
            work.run();
            return CompletableFuture.failedFuture(new IOException());
        }

        @Transactional(noRollbackFor = IOException.class)
        public CompletableFuture<Void> failInFutureAndCommit(Runnable work) {
            return failInFuture(work);
        }

        @Transactional(timeout = 1)
        public void withTimeout(Runnable work) {
            work.run();
        }

        @WithLease(name = "lock:order-#{#order}")
        public void underOrderLease(String order, Runnable work) {
            work.run();
        }
    }

    @Configuration(proxyBeanMethods = false)
    @EnableAutoConfiguration
    @Import(Annotated.class)
    static class Application {}

    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    private static final Duration BRIEF = Duration.ofMillis(300);

    final String schema = "test_" + UUID.randomUUID().toString().replace("-", "");
    ConfigurableApplicationContext context;
    Ledger ledger;
    private JdbcClient jdbc;
    private Annotated annotated;

    /** The auto-configurations to leave out. */
    abstract String excluded();

    abstract long addGold();

    @BeforeAll
    void start() {
        context = new SpringApplicationBuilder(Application.class).properties(
            "lease-store.addresses=" + STORE.address(), "lease-store.ledger.schema=" + schema,
            "lease-store.ledger.transaction-timeout=115s",
            "spring.datasource.url=" + System.getenv("JDBC_URL"), "spring.datasource.hikari.schema=" + schema,
            "spring.datasource.hikari.maximum-pool-size=2", "spring.autoconfigure.exclude=" + excluded()).run();
        ledger = context.getBean(Ledger.class);
        jdbc = context.getBean(JdbcClient.class);
        annotated = context.getBean(Annotated.class);
        ledger.installSchema();
        ledger.useOutbox();
        jdbc.sql("CREATE TABLE wallet AS SELECT 1::bigint AS player, 0::bigint AS gold").update();
    }

    @BeforeEach
    void emptyTheWallet() {
        jdbc.sql("UPDATE wallet SET gold = 0").update();
    }

    @AfterEach
    void noConnectionIsHeld() {
        assertEquals(0, context.getBean(HikariDataSource.class).getHikariPoolMXBean().getActiveConnections());
    }

    @AfterAll
    void stop() {
        jdbc.sql("DROP SCHEMA " + schema + " CASCADE").update();
        context.close();
    }

    @Test
    void aWriteCommitsAndRollsBackWithItsClaim() {
        assertThrows(IOException.class, () -> ledger.transaction("wallet", tx -> {
            grant(tx, "quest-1");
            throw new IOException();
        }));
        assertEquals(0, gold());
        ledger.transaction("wallet", tx -> grant(tx, "quest-1"));
        ledger.transaction("wallet", tx -> grant(tx, "quest-1"));
        assertEquals(1, gold());
    }

    @Test
    void anAnnotatedMethodSharesItsLeaseAndTransaction() {
        Runnable grants = () -> {
            grant(ledger.fence(Leases.current()), "quest-2");
            ledger.transaction("wallet", tx -> grant(tx, "quest-3"));
        };
        assertThrows(ArithmeticException.class, () -> annotated.inTransaction(() -> {
            grants.run();
            throw new ArithmeticException();
        }));
        assertEquals(0, gold());
        annotated.inTransaction(grants);
        assertEquals(2, gold());
        assertThrows(NoTransactionException.class, () -> annotated.underOrderLease("1", grants));
    }

    @Test
    void thePropertyRaisesTheIdleLimit() {
        assertEquals("2min", ledger.playerTransaction(1, tx -> jdbc.sql("SHOW idle_in_transaction_session_timeout").query(String.class).single()));
    }

    @ParameterizedTest
    @ValueSource(strings = {"work", "nested lease", "beforeCommit"})
    void aHungTransactionFreesItsPlayerAndCommitsNothing(String place) {
        Runnable hang = () -> {
            addGold();
            awaitNextHolder("lock:order-1");
            addGold();
        };
        var error = assertThrows(LedgerException.class, () -> ledger.transactionTimeout(BRIEF).playerTransaction(1, "lock:order-1", tx -> {
            switch (place) {
                case "work" -> hang.run();
                case "nested lease" -> annotated.underOrderLease("1", hang);
                default -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                    @Override
                    public void beforeCommit(boolean readOnly) {
                        hang.run();
                    }
                });
            }
            return null;
        }));
        assertTrue(error.isRetryable() && error.getMessage().contains("lease-store.ledger.transaction-timeout"), error::toString);
        assertFalse(Thread.currentThread().isInterrupted());
        assertEquals(0, gold());
    }

    @Test
    void lateWorkCannotAcquireItsLeaseAgain() {
        var isFree = new AtomicBoolean();
        assertThrows(LedgerException.class, () -> ledger.transactionTimeout(BRIEF).playerTransaction(1, tx -> {
            awaitNextHolder(Ledger.playerLease(1));
            Thread.interrupted();
            assertThrows(RuntimeException.class, () -> ledger.playerTransaction(1, nested -> addGold()));
            isFree.set(isLeaseFree());
            return null;
        }));
        assertTrue(isFree.get());
        assertEquals(0, gold());
    }

    @Test
    void aCallbackAfterTheCommitKeepsTheLeasePastTheLimit() {
        Duration limit = Duration.ofSeconds(3);
        var isFree = new AtomicBoolean(true);
        ledger.transactionTimeout(limit).playerTransaction(1, tx -> {
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCommit() {
                    assertDoesNotThrow(() -> Thread.sleep(limit.plusSeconds(1).toMillis()));
                    isFree.set(isLeaseFree());
                }
            });
            return addGold();
        });
        assertFalse(isFree.get());
        assertEquals(1, gold());
    }

    @Test
    void theTimeLimitEndsNeitherTheCallersLeaseNorItsTransaction() {
        Ledger limited = ledger.transactionTimeout(BRIEF);
        LedgerWork<Long, InterruptedException> slow = tx -> {
            Thread.sleep(2 * BRIEF.toMillis());
            return addGold();
        };
        annotated.underOrderLease("1", () -> {
            assertThrows(LedgerException.class, () -> limited.playerTransaction(1, "lock:order-1", slow));
            assertTrue(Leases.current().isValid());
        });
        assertEquals(0, gold());
        annotated.inTransaction(() -> assertDoesNotThrow(() -> limited.playerTransaction(1, "wallet", slow)));
        assertEquals(1, gold());
    }

    private boolean isLeaseFree() {
        try {
            context.getBean(FenceClient.class).lease(Ledger.playerLease(1)).failFast().acquire().close();
            return true;
        } catch (LeaseHeldException held) {
            return false;
        }
    }

    /** Waits, despite an interrupt, until another thread has had the lease and locked player 1. */
    private void awaitNextHolder(String lease) {
        CompletableFuture.runAsync(() -> ledger.playerTransaction(1, lease, tx -> null), task -> new Thread(task).start()).join();
    }

    @Test
    void aCaughtRefusalOfAReadKeepsTheApplicationsWrite() {
        context.getBean(TransactionTemplate.class).executeWithoutResult(status -> {
            addGold();
            assertThrows(IllegalArgumentException.class, () -> ledger.get("no such id", "quest-1"));
        });
        assertEquals(1, gold());
    }

    @Test
    void aCheckedExceptionRollsBackTheMethodsGrant() {
        Runnable grants = () -> ledger.allowEarlierReads().transaction("wallet", tx -> grant(tx, "checked"));
        assertThrows(IOException.class, () -> annotated.failUnderLease(() -> grant(ledger.fence(Leases.current()), "checked")));
        assertThrows(IOException.class, () -> annotated.fail(grants));
        assertEquals(0, gold());
        assertThrows(IOException.class, () -> annotated.failAndCommit(grants));
        assertEquals(1, gold());
    }

    @Test
    void soDoesAFutureThatHasFailedWithOne() {
        Runnable grants = () -> ledger.allowEarlierReads().transaction("wallet", tx -> grant(tx, "future"));
        assertThrows(ExecutionException.class, annotated.failInFuture(grants)::get);
        assertEquals(0, gold());
        assertThrows(ExecutionException.class, annotated.failInFutureAndCommit(grants)::get);
        assertEquals(1, gold());
    }

    @Test
    void aCaughtRefusalKeepsTheEarlierWrites() {
        annotated.inTransaction(() -> {
            grant(ledger.fence(Leases.current()), "refused");
            assertThrows(ConflictException.class, () -> ledger.grant(Grant.of(1, "refused").item("gold", 2)));
            assertThrows(IllegalArgumentException.class, () -> ledger.voidEvent(1, "", "refund"));
        });
        assertEquals(1, gold());
    }

    @Test
    void aMethodWithoutEntriesKeepsSpringsRollbackRule() {
        annotated.inTransaction(() -> {
            grant(ledger.fence(Leases.current()), "outer");
            assertThrows(IOException.class, () -> annotated.fail(() -> ledger.transaction("wallet", tx -> addGold())));
        });
        assertEquals(2, gold());
    }

    @Test
    void aTimeoutReachesStatementsAndTheWaitForALease() {
        assertTimesOut("canceling statement", () -> ledger.withoutLease(tx -> tx.query("SELECT pg_sleep(600)", row -> null)));
        STORE.client().lease("held").run(lease -> assertTimesOut("is held", () -> ledger.waitUpTo(Duration.ofHours(1)).transaction("held", tx -> null)));
    }

    @Test
    void aJoinedCallKeepsItsLeaseUntilTheCommit() {
        Lease lease = context.getBean(TransactionTemplate.class).execute(status -> {
            Lease first = ledger.allowEarlierReads().transaction("wallet", LedgerTransaction::lease);
            assertSame(first, ledger.allowEarlierReads().transaction("wallet", LedgerTransaction::lease));
            assertTrue(first.isValid());
            return first;
        });
        assertFalse(lease.isValid());
    }

    @Test
    void aSwallowedFailureIsNotASuccess() {
        assertThrows(RolledBackException.class, () -> annotated.inTransaction(() -> {
            LedgerTransaction tx = ledger.fence(Leases.current());
            assertThrows(LedgerException.class, () -> tx.update("SELECT 1 / 0"));
        }));
        assertThrows(RolledBackException.class, () -> ledger.transaction("wallet", outer ->
            assertThrows(IOException.class, () -> ledger.transaction("wallet", inner -> {
                addGold();
                throw new IOException();
            }))));
        assertEquals(0, gold());
    }

    @ParameterizedTest
    @ValueSource(strings = {"before the write", "after the write", "at the commit"})
    void aTakeoverGivesAStaleToken(String when) {
        assertThrows(StaleTokenException.class, () -> ledger.transaction("wallet", tx -> writeAndLose(tx.lease(), when)));
        assertThrows(StaleTokenException.class, () -> annotated.inTransaction(() -> writeAndLose(ledger.fence(Leases.current()).lease(), when)));
        assertEquals(0, gold());
    }

    @Test
    void aPaymentIsRefusedInATransactionButNotAfterIt() {
        Checkout checkout = checkout(() -> {});
        annotated.inTransaction(() -> {
            assertThrows(IllegalStateException.class, () -> checkout.pay("2"));
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCompletion(int status) {
                    checkout.pay("2");
                }
            });
        });
        assertEquals(1, gold());
    }

    @ParameterizedTest
    @ValueSource(strings = {"after-commit", "after-completion"})
    void aCallbackDoesNotJoinTheFinishedTransaction(String phase) {
        var calls = new FutureTask<>(() -> {
            assertThrows(IOException.class, () -> ledger.transaction("wallet", tx -> {
                grant(tx, phase + "-failed");
                throw new IOException();
            }));
            ledger.transaction("wallet", tx -> grant(tx, phase));
            return checkout(() -> {}).pay(phase);
        });
        TransactionTemplate template = context.getBean(TransactionTemplate.class);
        template.executeWithoutResult(first -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                if (phase.equals("after-commit")) {
                    calls.run();
                }
            }

            /** As in a transactional event listener that calls a transactional method. */
            @Override
            public void afterCompletion(int status) {
                if (phase.equals("after-completion")) {
                    template.executeWithoutResult(second -> calls.run());
                }
            }
        }));
        assertTrue(ledger.get(1, phase + "-failed").isEmpty());
        assertTrue(assertDoesNotThrow(() -> calls.get()).recorded());
        assertEquals(2, gold());
    }

    @Test
    void aChargeIsReportedUnderALostAnnotatedLease() {
        annotated.underOrderLease("3", () -> checkout(() -> Leases.current().close()).pay("3"));
        assertEquals(1, gold());
    }

    long gold() {
        return jdbc.sql("SELECT gold FROM wallet").query(Long.class).single();
    }

    Checkout checkout(Runnable duringCharge) {
        return checkout(ledger, duringCharge, (tx, attempt) -> addGold());
    }

    static Checkout checkout(Ledger ledger, Runnable duringCharge, Checkout.Recorder record) {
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
        return ledger.checkout(gateway, (tx, order) -> Optional.of(new Price("EUR", 5)), record).leaseName(order -> "lock:order-" + order);
    }

    /** Lets a successor end this thread's transaction. */
    long writeAndLose(Lease lease, String when) {
        Consumer<String> reach = point -> {
            if (point.equals(when)) {
                lease.close();
                CompletableFuture.runAsync(() -> ledger.transaction(lease.name(), tx -> null)).join();
            }
        };
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void beforeCompletion() {
                reach.accept("at the commit");
            }
        });
        reach.accept("before the write");
        long gold = addGold();
        reach.accept("after the write");
        return gold;
    }

    /** On a slow host, the time can be up before the ledger's call. */
    private void assertTimesOut(String message, Runnable work) {
        var error = assertThrows(RuntimeException.class, () -> annotated.withTimeout(work));
        assertTrue(error instanceof TransactionTimedOutException || error.getMessage().contains(message), error::toString);
    }

    /** The ledger has no wallet, so the application writes beside the grant. */
    private long grant(LedgerTransaction tx, String event) {
        return tx.grant(Grant.of(1, event).item("gold", 1)).applied() ? addGold() : 0;
    }
}
