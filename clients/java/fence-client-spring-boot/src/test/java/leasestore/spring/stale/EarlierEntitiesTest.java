package leasestore.spring.stale;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import jakarta.persistence.LockModeType;
import java.lang.ref.WeakReference;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicReference;
import leasestore.client.Lease;
import leasestore.ledger.Ledger;
import leasestore.spring.Fixtures;
import leasestore.spring.ledger.SpringTransactions;
import leasestore.spring.stale.Stock.Guild;
import leasestore.spring.stale.Stock.Sale;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.jdbc.support.JdbcTransactionManager;

/** Only an entity that was read under the lease can be saved. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class EarlierEntitiesTest extends ShopFixture {
    private static final String REASON = "was not read under the lease";

    /** The copy then equals the row, so Hibernate would write nothing. */
    @ParameterizedTest
    @EnumSource
    void theControllersCopyCannotBeMerged(Form form) {
        Stock copy = stock();
        rivalSells();
        assertRefused(REASON, () -> leased(form, () -> sellAndMerge(copy)));
        assertEquals(99, remaining());
    }

    @ParameterizedTest
    @EnumSource
    void theWaiverAllowsIt(Form form) {
        Stock copy = stock();
        waived(form, id, () -> sellAndMerge(copy));
        assertEquals(99, remaining());
    }

    @ParameterizedTest
    @ValueSource(strings = {"cascade", "earlier call", "enclosing lease", "written row", "caught"})
    void nothingHidesAMerge(String kind) {
        var copy = new AtomicReference<>(stock());
        Runnable sale = () -> sellAndMerge(copy.get());
        switch (kind) {
            case "cascade" -> assertRefused(REASON, () -> service.transactional(id, () -> {
                var parent = new Sale();
                parent.stock = copy.get();
                parent.stock.remaining--;
                entities.merge(parent);
            }));
            case "earlier call" -> {
                service.plain(id, () -> copy.set(stock()));
                assertRefused(REASON, () -> service.transactional(id, sale));
            }
            case "enclosing lease" -> service.plain(id + 1, () -> {
                copy.set(stock());
                assertRefused(REASON, () -> service.transactional(id, sale));
            });
            case "written row" -> assertRefused(REASON, () -> service.transactional(id, () -> {
                sell();
                entities.flush();
                sale.run();
            }));
            default -> assertThrows(RuntimeException.class, () -> service.transactional(id, () -> assertRefused(REASON, sale::run)));
        }
        assertEquals(100, remaining());
    }

    @ParameterizedTest
    @ValueSource(strings = {"column", "element", "collection", "removal", "query", "row lock"})
    void whatOpenInViewHasCachedCannotBeChanged(String change) {
        inView(() -> {
            assertEquals(1, stock().sizes.size());
            rivalSells();
            assertRefused(REASON, () -> service.transactional(id, () -> {
                switch (change) {
                    case "column" -> sell();
                    case "element" -> stock().sizes.merge("small", 1, Integer::sum);
                    case "collection" -> stock().sizes = null;
                    case "removal" -> entities.remove(stock());
                    case "query" -> entities.createQuery("FROM Stock WHERE id = " + id, Stock.class).getSingleResult().remaining--;
                    default -> entities.find(Stock.class, id, LockModeType.PESSIMISTIC_WRITE).remaining--;
                }
            }));
            // The rollback has cleared the session, so a retry reads the row again.
            service.transactional(id, this::sell);
        });
        assertEquals(98, remaining());
    }

    @Test
    void norCanItsJsonColumn() {
        inView(() -> assertRefused(REASON, () -> service.transactional(id, readRaffleBeforeRival())));
        assertEquals("[\"rival\"]", tickets());
    }

    @Test
    void norCanWhatTheRequestsEarlierCallHasWritten() {
        inView(() -> {
            service.transactional(id, this::sell);
            assertRefused(REASON, () -> service.transactional(id, this::sell));
        });
        assertEquals(99, remaining());
    }

    @Test
    void aMethodWithoutATransactionCannotLeaveTheChangeToTheRequest() {
        inView(() -> {
            stock();
            rivalSells();
            assertRefused(REASON, () -> service.plain(id, () -> stock().remaining -= 10));
            inTransaction(() -> {});
        });
        assertEquals(99, remaining());
    }

    @ParameterizedTest
    @ValueSource(strings = {"merge", "column", "second change", "element", "collection"})
    void aNewTransactionCannotChangeTheCallersEntity(String change) {
        inTransaction(() -> {
            Stock callers = stock();
            assertEquals(1, callers.sizes.size());
            if (change.equals("second change")) {
                callers.remaining--;
            }
            rivalSells();
            assertRefused(REASON, () -> service.apart(id, () -> {
                switch (change) {
                    case "merge" -> entities.merge(callers);
                    case "element" -> callers.sizes.merge("small", 1, Integer::sum);
                    case "collection" -> callers.sizes = null;
                    default -> callers.remaining -= 10;
                }
            }));
        });
        assertEquals(99, remaining());
        inTransaction(() -> assertEquals(1, stock().sizes.get("small")));
    }

    @Test
    void aNewTransactionLeavesTheCallersOwnChangesAlone() {
        inTransaction(() -> {
            Stock callers = stock();
            callers.remaining--;
            callers.sizes.put("large", 1);
            service.apart(id + 1, () -> {});
        });
        assertEquals(99, remaining());
        inTransaction(() -> assertEquals(2, stock().sizes.size()));
    }

    @Test
    void theCallerCanReplaceACollectionBeforeANewTransaction() {
        inTransaction(() -> {
            stock().sizes = new HashMap<>(Map.of("large", 7));
            service.apart(id + 1, () -> {});
        });
        inTransaction(() -> assertEquals(Map.of("large", 7), Map.copyOf(stock().sizes)));
    }

    /** The caller's session stays bound. */
    @Test
    void norCanATransactionOfAnotherManager() {
        Ledger other = Ledger.create(STORE.client(), new SpringTransactions(new JdbcTransactionManager(jdbc.getDataSource()))).schema(schema);
        assertRefused(REASON, () -> inTransaction(() -> {
            stock();
            rivalSells();
            other.playerTransaction(id, tx -> stock().remaining -= 10);
        }));
        assertEquals(99, remaining());
    }

    @ParameterizedTest
    @EnumSource
    void aCheckoutsCallbackCannotChangeWhatItReadBeforeTheLease(Form form) {
        assertRefused(REASON, () -> checkout(() -> {}, () -> {
            stock();
            rivalSells();
            leased(form, this::sell);
        }).pay("order-" + id));
        assertEquals(99, remaining());
    }

    @Test
    void theApplicationsOwnLeaseBeginsAtItsFirstFence() {
        try (Lease lease = STORE.client().lease("own-" + id).acquire()) {
            assertRefused(REASON, () -> inTransaction(() -> {
                stock();
                ledger.fence(lease);
                sell();
            }));
            Stock copy = ledger.transaction(lease, tx -> stock());
            copy.remaining--;
            ledger.transaction(lease, tx -> entities.merge(copy));
        }
        assertEquals(99, remaining());
    }

    @Test
    void theCallerCanChangeItsEntitiesAfterTheWorkOfItsOwnLease() {
        STORE.client().lease("own-" + id).run(lease -> inTransaction(() -> {
            Stock callers = stock();
            ledger.transaction(lease, tx -> null);
            callers.remaining--;
        }));
        assertEquals(99, remaining());
    }

    @Test
    void aCopyFromAnotherSessionUnderTheLeaseCanBeSaved() {
        service.plain(id, () -> {
            Stock copy = stock();
            inTransaction(() -> sellAndMerge(copy));
            leased(Form.PLAYER_TRANSACTION, () -> sellAndMerge(copy));
        });
        assertEquals(98, remaining());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aNewEntityCanBeSavedAgain(boolean merges) {
        Stock created = newStock(id + 1);
        service.plain(id, () -> {
            inTransaction(merges ? () -> entities.merge(created) : () -> entities.persist(created));
            inTransaction(() -> sellAndMerge(created));
            inTransaction(() -> entities.merge(new Sale()).isPaid = true);
        });
        assertEquals(99, jdbc.queryForObject("SELECT remaining FROM stock WHERE id = ?", Integer.class, created.id));
    }

    @ParameterizedTest
    @ValueSource(strings = {"refreshed", "cleared", "proxy"})
    void anEntityThatIsReadAgainCanBeSaved(String kind) {
        inView(() -> {
            Stock cached = kind.equals("proxy") ? entities.getReference(Stock.class, id) : stock();
            rivalSells();
            service.transactional(id, () -> {
                if (kind.equals("refreshed")) {
                    entities.refresh(cached);
                } else if (kind.equals("cleared")) {
                    entities.clear();
                }
                sell();
            });
        });
        assertEquals(98, remaining());
    }

    @Test
    void changesThatCannotOverwriteAnUpdateAreAllowed() {
        jdbc.update("INSERT INTO guild (id, level, version) VALUES (?, 0, 0)", id);
        Guild versioned = entities.find(Guild.class, id);
        var sale = new Sale();
        inTransaction(() -> entities.persist(sale));
        inView(() -> {
            Stock unchanged = stock();
            assertEquals(0, unchanged.sales.size());
            service.transactional(id, () -> {
                versioned.level++;
                entities.merge(versioned);
                entities.merge(unchanged);
                unchanged.sales.add(entities.find(Sale.class, sale.id));
                unchanged.sales.get(0).stock = unchanged;
            });
        });
        assertEquals(1, jdbc.queryForObject("SELECT level FROM guild WHERE id = ?", Integer.class, id));
        assertEquals(id, jdbc.queryForObject("SELECT stock_id FROM sale WHERE id = ?", Long.class, sale.id));
    }

    @Test
    void theCheckEndsWithTheLease() {
        Stock copy = stock();
        inTransaction(() -> service.apart(id, () -> {}));
        inTransaction(() -> sellAndMerge(copy));
        assertEquals(99, remaining());
    }

    @Test
    void aJobDoesNotKeepTheEntitiesThatItHasRead() {
        service.plain(id, () -> {
            var read = new WeakReference<>(stock());
            Fixtures.await(() -> {
                System.gc();
                return read.refersTo(null);
            });
        });
    }

    private void sellAndMerge(Stock copy) {
        copy.remaining--;
        entities.merge(copy);
    }
}
