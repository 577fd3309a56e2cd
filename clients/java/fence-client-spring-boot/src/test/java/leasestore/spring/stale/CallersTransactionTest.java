package leasestore.spring.stale;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import leasestore.client.Lease;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import leasestore.spring.Leases;
import leasestore.spring.stale.Stock.Sale;
import leasestore.spring.stale.Stock.Task;
import org.apache.ibatis.annotations.Select;
import org.apache.ibatis.annotations.Update;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.mybatis.spring.SqlSessionFactoryBean;
import org.mybatis.spring.SqlSessionTemplate;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/** A lease comes before its transaction. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class CallersTransactionTest extends ShopFixture {
    private static final String REMEDY = "outside the transaction";

    interface Stocks {
        @Select("SELECT remaining FROM stock WHERE id = #{id}")
        int remaining(long id);

        @Update("UPDATE stock SET remaining = #{remaining} WHERE id = #{id}")
        void set(long id, int remaining);
    }

    /** This is MySQL's default level. There, the sale overwrites the rival's, where PostgreSQL reports a conflict. */
    @Test
    void aFacadeWhoseSnapshotBeganWithAnotherRowIsRefused() {
        assertRefused(REMEDY, () -> inTransaction(facade -> facade.setIsolationLevel(TransactionDefinition.ISOLATION_REPEATABLE_READ), () -> {
            entities.find(Task.class, id);
            rivalSells();
            service.transactional(id, this::sell);
        }));
        assertEquals(99, remaining());
    }

    @ParameterizedTest
    @EnumSource
    void aFacadeOnMyBatisIsRefused(Form form) throws Exception {
        var factory = new SqlSessionFactoryBean();
        factory.setDataSource(context.getBean(DataSource.class));
        factory.getObject().getConfiguration().addMapper(Stocks.class);
        Stocks stocks = new SqlSessionTemplate(factory.getObject()).getMapper(Stocks.class);
        assertRefused(REMEDY, () -> inTransaction(() -> {
            stocks.remaining(id);
            rivalSells();
            leased(form, () -> stocks.set(id, stocks.remaining(id) - 1));
        }));
        assertEquals(99, remaining());
    }

    @ParameterizedTest
    @EnumSource
    void aFacadeOnJpaIsRefused(Form form) {
        assertRefused(REMEDY, () -> inTransaction(() -> {
            stock();
            rivalSells();
            leased(form, this::sell);
        }));
        assertEquals(99, remaining());
    }

    @Test
    void soIsOneWhoseMethodChangesAJsonColumn() {
        assertRefused(REMEDY, () -> inTransaction(() -> service.transactional(id, readRaffleBeforeRival())));
        assertEquals("[\"rival\"]", tickets());
    }

    @Test
    void soIsOneWhoseMethodChecksAnEntityAndRunsAnUpdate() {
        assertRefused(REMEDY, () -> inTransaction(() -> {
            stock();
            rivalSells();
            service.transactional(id, () -> {
                if (stock().remaining >= 100) {
                    entities.createQuery("UPDATE Stock SET remaining = remaining - 100 WHERE id = " + id).executeUpdate();
                }
            });
        }));
        assertEquals(99, remaining());
    }

    @Test
    void soIsATransactionOfAManagerThatIsNoBean() {
        var facade = new TransactionTemplate(new JdbcTransactionManager(jdbc.getDataSource()));
        assertRefused(REMEDY, () -> facade.executeWithoutResult(status -> service.plain(id, () -> {})));
        // This method begins a transaction of its own manager.
        facade.executeWithoutResult(status -> service.transactional(id, this::sell));
        assertEquals(99, remaining());
    }

    @ParameterizedTest
    @EnumSource
    void aGrantsLeaseIsReusedOnlyWithTheWaiver(Form form) {
        Grant grant = Grant.of(id, "quest-1").item("gold", 500);
        assertRefused(REMEDY, () -> inTransaction(() -> {
            ledger.grant(grant);
            leased(form, this::sell);
        }));
        inTransaction(() -> {
            assertTrue(ledger.grant(grant).applied());
            waived(form, id, this::sell);
        });
        assertEquals(Map.of("gold", 500L), ledger.balances(id));
        assertEquals(99, remaining());
    }

    @Test
    void aNewTransactionCannotReuseAGrantsLease() {
        assertRefused("suspended transaction", () -> inTransaction(() -> {
            ledger.grant(Grant.of(id, "quest-1").item("gold", 500));
            service.apart(id, this::sell);
        }));
        assertEquals(100, remaining());
    }

    @ParameterizedTest
    @EnumSource
    void aLeaseThatPrecedesTheTransactionIsReused(Form outer) {
        leased(outer, () -> {
            Lease lease = Leases.held(Ledger.playerLease(id)).orElseThrow();
            sell();
            for (Form inner : Form.values()) {
                leased(inner, this::sell);
            }
            service.plain(id, () -> assertSame(lease, Leases.current()));
        });
        assertEquals(96, remaining());
    }

    @Test
    void aWaiverCoversTheCallsWithinItsCallButNotTheNextOne() {
        inTransaction(() -> {
            service.plainWaived(id, () -> leased(Form.PLAYER_TRANSACTION, this::sell));
            assertRefused(REMEDY, () -> service.plain(id, this::sell));
        });
        assertEquals(99, remaining());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void theApplicationsOwnLeaseMustComeFirstToo(boolean hasWork) {
        assertRefused(REMEDY, () -> inTransaction(() -> STORE.client().lease("own-" + id).run(lease -> sellUnder(lease, hasWork))));
        STORE.client().lease("own-" + id).run(lease -> inTransaction(() -> {
            sellUnder(lease, hasWork);
            sellUnder(lease, hasWork);
        }));
        assertEquals(98, remaining());
    }

    @Test
    void aMethodWithItsOwnTransactionIsAllowed() {
        jdbc.update("INSERT INTO task (id, done) VALUES (?, false)", id);
        inTransaction(() -> {
            Task task = entities.find(Task.class, id);
            stock();
            rivalSells();
            service.apart(id, this::sell);
            task.setDone(true);
        });
        assertEquals(98, remaining());
        assertEquals(1, doneTasks());
    }

    @ParameterizedTest
    @EnumSource
    void aCheckoutsCallbacksCanTakeLeases(Form form) {
        var sale = new Sale();
        inTransaction(() -> entities.persist(sale));
        Runnable record = () -> {
            Sale order = entities.find(Sale.class, sale.id);
            order.isPaid = true;
            leased(form, this::sell);
            leased(form, this::sell);
            order.stock = stock();
        };
        assertTrue(checkout(() -> inTransaction(() -> leased(form, this::sell)), record).pay("order-" + id).recorded());
        assertEquals(97, remaining());
        assertEquals(id, jdbc.queryForObject("SELECT stock_id FROM sale WHERE id = ? AND is_paid", Long.class, sale.id));
    }

    @Test
    void aLeaseCanFollowTheCallersTransaction() {
        var runs = new AtomicInteger();
        Runnable listener = () -> {
            service.plain(id, runs::incrementAndGet);
            service.apart(id, this::sell);
            inTransaction(() -> service.plain(id, runs::incrementAndGet));
        };
        inTransaction(() -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                listener.run();
            }

            @Override
            public void afterCompletion(int status) {
                listener.run();
            }
        }));
        assertEquals(4, runs.get());
        assertEquals(98, remaining());
        assertRefused(REMEDY, () -> inTransaction(listener));
    }

    @ParameterizedTest
    @EnumSource
    void aJobMarksItsOwnRowsWithTheWaiver(Form form) {
        inTransaction(() -> readTasks(10).forEach(task -> waived(form, task.id, () -> task.setDone(true))));
        assertEquals(10, doneTasks());
    }

    @ParameterizedTest
    @EnumSource
    void aTransferRunsWithTheWaiverOnItsSecondLease(Form form) {
        inTransaction(() -> entities.persist(newStock(id + 1)));
        leased(form, () -> {
            Stock from = stock();
            waived(form, id + 1, () -> {
                from.remaining -= 10;
                entities.find(Stock.class, id + 1).remaining += 10;
            });
        });
        assertEquals(List.of(90, 110), jdbc.queryForList("SELECT remaining FROM stock WHERE id - ? IN (0, 1) ORDER BY id", Integer.class, id));
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aWaivedCallDoesNotInspectTheCallersEntities(boolean isApart) {
        JdbcTemplate joined = context.getBean(JdbcTemplate.class);
        inTransaction(() -> {
            List<Task> tasks = readTasks(50);
            Task.INSPECTIONS.set(0);
            for (Task task : tasks) {
                Runnable mark = () -> joined.update("UPDATE task SET done = true WHERE id = ?", task.id);
                if (isApart) {
                    service.apartWaived(task.id, mark);
                } else {
                    service.transactionalWaived(task.id, mark);
                }
            }
            assertEquals(0, Task.INSPECTIONS.get());
        });
        assertEquals(50, doneTasks());
    }

    private void sellUnder(Lease lease, boolean hasWork) {
        if (hasWork) {
            ledger.transaction(lease, tx -> stock().remaining--);
        } else {
            ledger.fence(lease);
            sell();
        }
    }

    private List<Task> readTasks(int count) {
        jdbc.update("INSERT INTO task (id, done) SELECT ? + n, false FROM generate_series(1, ?) n", id, count);
        return entities.createQuery("FROM Task WHERE id > " + id, Task.class).getResultList();
    }

    private int doneTasks() {
        return jdbc.queryForObject("SELECT count(*) FROM task WHERE done AND id >= ?", Integer.class, id);
    }
}
