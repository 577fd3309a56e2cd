package leasestore.spring.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import leasestore.client.Lease;
import leasestore.ledger.Ledger;
import leasestore.ledger.StaleTokenException;
import leasestore.spring.Fixtures;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class JpaLedgerTest extends SpringLedgerContract {
    @Override
    String excluded() {
        return "";
    }

    @Override
    long addGold() {
        return ++wallet().gold;
    }

    @Test
    void requestsThatReadFirstLoseNoUpdateAndDoNotEmptyThePool() {
        Runnable request = () -> inView(() -> {
            wallet();
            ledger.transaction("wallet", tx -> addGold());
        });
        Stream.generate(() -> CompletableFuture.runAsync(request, task -> new Thread(task).start())).limit(40).toList().forEach(CompletableFuture::join);
        assertEquals(40, gold());
    }

    @Test
    void aRequestHoldsNoConnectionDuringTheChargeAndThenSeesTheResult() {
        inView(() -> {
            assertEquals(0, wallet().gold);
            payments(this::noConnectionIsHeld).pay(4, "EUR", 5);
            assertEquals(1, wallet().gold);
        });
    }

    @Test
    void aConvertedColumnWithoutEqualsCountsOnlyIfItWasChanged() {
        ledger.withoutLease(tx -> tx.update("CREATE TABLE profile AS SELECT 1::bigint AS player, 'onward' AS motto"));
        inView(() -> {
            find(Profile.class);
            assertTrue(payments(() -> find(Profile.class)).pay(5, "EUR", 5).recorded());
            find(Profile.class).motto.append("!");
            assertThrows(IllegalStateException.class, () -> payments(() -> {}).pay(6, "EUR", 5));
        });
    }

    @Test
    void aRequestCanContinueAfterATakeover() {
        inView(() -> {
            assertThrows(StaleTokenException.class, () -> ledger.transaction("wallet", tx -> writeAndLose(tx.lease(), "after the write")));
            assertEquals(0, wallet().gold);
        });
    }

    @Test
    void aRequestsUnsavedChangesAreNotDiscarded() {
        inView(() -> {
            addGold();
            var error = assertThrows(IllegalStateException.class, () -> ledger.transaction("wallet", tx -> null));
            assertTrue(error.getMessage().contains("open-in-view"));
        });
    }

    @ParameterizedTest
    @ValueSource(strings = {"name", "lease", "fence"})
    void joiningATransactionWithOlderEntitiesGetsOneWarning(String kind) {
        TransactionTemplate template = context.getBean(TransactionTemplate.class);
        Ledger fresh = Ledger.create(STORE.client(), new SpringTransactions(template.getTransactionManager())).schema(schema);
        try (Lease lease = STORE.client().lease("own").acquire()) {
            Runnable call = () -> template.execute(status -> switch (kind) {
                case "name" -> fresh.transaction("wallet", tx -> null);
                case "lease" -> fresh.transaction(lease, tx -> null);
                default -> fresh.fence(lease);
            });
            inView(() -> {
                assertEquals("", Fixtures.warnings(call));
                wallet();
                Fixtures.assertContains("open-in-view", Fixtures.warnings(call));
                assertEquals("", Fixtures.warnings(call));
            });
        }
    }

    private Wallet wallet() {
        return find(Wallet.class);
    }

    private <T> T find(Class<T> type) {
        return SharedEntityManagerCreator.createSharedEntityManager(context.getBean(EntityManagerFactory.class)).find(type, 1L);
    }

    /** Binds an EntityManager as OpenEntityManagerInViewInterceptor does. */
    private void inView(Runnable request) {
        EntityManagerFactory factory = context.getBean(EntityManagerFactory.class);
        try (EntityManager entities = factory.createEntityManager()) {
            TransactionSynchronizationManager.bindResource(factory, new EntityManagerHolder(entities));
            request.run();
        } finally {
            TransactionSynchronizationManager.unbindResource(factory);
        }
    }
}
