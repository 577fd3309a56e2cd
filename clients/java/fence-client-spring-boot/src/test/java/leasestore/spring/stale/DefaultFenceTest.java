package leasestore.spring.stale;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import leasestore.client.FenceClient;
import leasestore.client.Lease;
import leasestore.client.LeaseLostException;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import leasestore.ledger.StaleTokenException;
import leasestore.spring.Fixtures;
import leasestore.spring.Leases;
import leasestore.spring.ledger.SpringTransactions;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;

/** The ledger fences the transactions that a leased method begins. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class DefaultFenceTest extends ShopFixture {
    static class OwnLedger {
        @Bean
        @Lazy
        Ledger ledger(FenceClient client, PlatformTransactionManager manager, @Value("${own-schema}") String schema) {
            return Ledger.create(client, new SpringTransactions(manager)).schema(schema);
        }
    }

    /** JPA writes during the commit, after the lease was last checked. */
    @ParameterizedTest
    @EnumSource(names = {"ANNOTATION", "TRANSACTIONAL_ANNOTATION"})
    void aPauseInTheCommitLosesNoUpdate(Form form) {
        assertThrows(LeaseLostException.class, () -> leased(form, this::sellAndPause));
        assertEquals(99, remaining());
    }

    /** The takeover has closed the connection that open-in-view keeps. */
    @ParameterizedTest
    @EnumSource(names = {"ANNOTATION", "TRANSACTIONAL_ANNOTATION"})
    void aRequestCanRetryAfterATakeover(Form form) {
        inView(() -> {
            assertThrows(LeaseLostException.class, () -> leased(form, this::sellAndPause));
            leased(form, this::sell);
        });
        assertEquals(98, remaining());
    }

    @ParameterizedTest
    @ValueSource(strings = {"own transaction", "inner statement", "inner commit", "inner REQUIRES_NEW"})
    void aStaleTokenWritesNothing(String kind) {
        jdbc.queryForList("SELECT ledger_fence(?, ?)", Ledger.playerLease(id), Long.MAX_VALUE);
        assertThrows(StaleTokenException.class, () -> {
            switch (kind) {
                case "own transaction" -> service.transactional(id, this::sell);
                case "inner statement" -> service.plain(id, () -> inTransaction(this::sell));
                case "inner commit" -> service.plain(id, () -> inTransaction(() -> {}));
                default -> service.reading(id, () -> inNewTransaction(this::sell));
            }
        });
        assertEquals(100, remaining());
    }

    @Test
    void eachEnclosingLeaseFencesTheTransaction() {
        service.plain(id + 1, () -> service.transactional(id, this::sell));
        assertTrue(isFenced(id) && isFenced(id + 1));
    }

    @Test
    void aMethodAboveReadCommittedMustOptOut() {
        List<Executable> calls = List.of(() -> service.serializable(id, this::sell),
            () -> service.plain(id, () -> inTransaction(inner -> inner.setIsolationLevel(TransactionDefinition.ISOLATION_SERIALIZABLE), this::sell)));
        calls.forEach(call -> Fixtures.assertContains("fenced = false", assertThrows(IllegalStateException.class, call).getMessage()));
        service.unfenced(id, this::sell);
        assertEquals(99, remaining());
        assertFalse(isFenced(id));
    }

    @Test
    void theseTransactionsAreNotFenced() {
        service.reading(id, this::stock);
        inTransaction(() -> service.transactionalWaived(id, this::sell));
        service.plain(id, () -> {
            ledger.withoutLease(tx -> stock().remaining--);
            Leases.withoutCommitCheck(() -> {
                inTransaction(this::sell);
                return null;
            });
        });
        assertEquals(97, remaining());
        assertFalse(isFenced(id));
    }

    @Test
    void aNestedTransactionDoesNotWaitForItsThreadsFence() {
        service.transactional(id, () -> {
            inNewTransaction(this::sell);
            service.apart(id, this::sell);
            assertRefused("wait for itself", () -> inNewTransaction(() -> ledger.grant(Grant.of(id, "quest-1").item("gold", 500))));
        });
        assertEquals(98, remaining());
    }

    @Test
    void theAutoConfiguredLedgerCountsOnceItIsUsed() {
        var withSchema = new BeanPostProcessor() {
            @Override
            public Object postProcessAfterInitialization(Object bean, String name) {
                return bean instanceof Ledger created ? created.schema(schema) : bean;
            }
        };
        try (var other = application().initializers(starting -> starting.getBeanFactory().addBeanPostProcessor(withSchema)).run()) {
            other.getBean(Service.class).transactional(id, () -> {});
            assertFalse(isFenced(id));
            other.getBean(Ledger.class);
            other.getBean(Service.class).transactional(id, () -> {});
            assertTrue(isFenced(id));
        }
    }

    @Test
    void theApplicationsOwnLedgerCountsEvenIfItIsLazy() {
        try (var other = application().sources(OwnLedger.class).run("--own-schema=" + schema)) {
            other.getBean(Service.class).transactional(id, () -> {});
            assertTrue(isFenced(id));
        }
    }

    /** A successor sells one while this thread is in its commit. */
    private void sellAndPause() {
        Lease lease = Leases.current();
        stock().remaining -= 10;
        stock().beforeUpdate = () -> {
            lease.close();
            rivalSells();
        };
    }

    private void inNewTransaction(Runnable work) {
        inTransaction(inner -> inner.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW), work);
    }

    private boolean isFenced(long player) {
        return jdbc.queryForObject("SELECT EXISTS (SELECT FROM resource_fence WHERE resource = convert_to(?, 'UTF8'))",
            Boolean.class, Ledger.playerLease(player));
    }
}
