package leasestore.spring.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import leasestore.ledger.StaleTokenException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.transaction.support.TransactionSynchronizationManager;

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

    private Wallet wallet() {
        return SharedEntityManagerCreator.createSharedEntityManager(context.getBean(EntityManagerFactory.class)).find(Wallet.class, 1L);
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
