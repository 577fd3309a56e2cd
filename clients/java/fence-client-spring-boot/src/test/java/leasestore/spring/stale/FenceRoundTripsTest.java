package leasestore.spring.stale;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.persistence.EntityManager;
import java.util.List;
import java.util.UUID;
import java.util.stream.IntStream;
import javax.sql.DataSource;
import leasestore.ledger.Ledger;
import leasestore.ledger.LedgerException;
import leasestore.ledger.RolledBackException;
import leasestore.spring.Fixtures;
import leasestore.spring.stale.Stock.Sale;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;

/** The default fence adds one round trip, and still makes the checks that could have had their own. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class FenceRoundTripsTest extends ShopFixture {
    /** In the shared database, the search for the ledger would also find the default schema. */
    private static final String DATABASE = "test_" + UUID.randomUUID().toString().replace("-", "");

    @RegisterExtension
    static final BeforeAllCallback CREATE = tests -> administer("CREATE DATABASE " + DATABASE);
    @RegisterExtension
    static final AfterAllCallback DROP = tests -> administer("DROP DATABASE " + DATABASE + " WITH (FORCE)");

    @Override
    String databaseUrl() {
        return super.databaseUrl().replaceFirst("/\\w+\\?", "/" + DATABASE + "?");
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aSaleOfFourRoundTripsTakesFive(boolean namesSchema) {
        try (var shop = withOneConnection(namesSchema ? "lease-store.ledger.schema=" + schema : "")) {
            Service sales = shop.getBean(Service.class);
            EntityManager shopEntities = shop.getBean(EntityManager.class);
            Runnable sale = () -> {
                shopEntities.find(Stock.class, id).remaining--;
                shopEntities.persist(new Sale());
            };
            // The first call checks the ledger, and the pool tests a connection that has been idle.
            int fewest = IntStream.range(0, 5).map(each -> CountingSockets.roundTrips(() -> sales.transactional(id, sale))).min().orElseThrow();
            assertEquals(5, fewest);
            assertEquals(95, remaining());
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void eachTenantIsFencedInItsOwnLedger(boolean hasOwnRole) {
        String tenant = schema + "_" + id;
        Ledger.withoutStore(jdbc.getDataSource()).schema(tenant).installSchema();
        jdbc.execute("CREATE ROLE %1$s; GRANT USAGE ON SCHEMA %1$s TO %1$s; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA %1$s TO %1$s".formatted(tenant));
        try (var shop = withOneConnection("")) {
            shop.getBean(Service.class).transactional(id, () -> {});
            shop.getBean(JdbcTemplate.class).execute("SET search_path = " + tenant + (hasOwnRole ? "; SET ROLE " + tenant : ""));
            shop.getBean(Service.class).transactional(id + 1, () -> {});
            assertEquals(List.of(Ledger.playerLease(id)), fences(schema));
            assertEquals(List.of(Ledger.playerLease(id + 1)), fences(tenant));
        } finally {
            jdbc.execute("DROP SCHEMA %1$s CASCADE; DROP OWNED BY %1$s; DROP ROLE %1$s".formatted(tenant));
        }
    }

    @Test
    void aCaughtErrorIsNotReportedAsACommit() {
        JdbcTemplate joined = context.getBean(JdbcTemplate.class);
        assertThrows(RolledBackException.class, () -> service.transactional(id, () -> {
            joined.update("UPDATE stock SET remaining = 0 WHERE id = ?", id);
            assertThrows(DataAccessException.class, () -> joined.execute("SELECT 1 / 0"));
        }));
        assertEquals(100, remaining());
    }

    @ParameterizedTest
    @CsvSource({"57P01, false", "57P01, true", "25P03, false", "25P03, true"})
    void aSessionThatEndsAfterTheLastStatementIsKnownToHaveRolledBack(String state, boolean usesJpa) {
        boolean timesOut = state.equals("25P03");
        try (var shop = usesJpa ? withOneConnection("") : withoutJpa()) {
            JdbcTemplate joined = shop.getBean(JdbcTemplate.class);
            LedgerException error = assertThrows(LedgerException.class, () -> shop.getBean(Service.class).transactional(id, () -> {
                int backend = joined.queryForObject("UPDATE stock SET remaining = 0 WHERE id = ? RETURNING pg_backend_pid()", Integer.class, id);
                joined.execute(timesOut ? "SET LOCAL idle_in_transaction_session_timeout = 1" : "SELECT 1");
                jdbc.queryForList("SELECT pg_terminate_backend(?) WHERE NOT ?", backend, timesOut);
                Fixtures.await(() -> jdbc.queryForList("SELECT pid FROM pg_stat_activity WHERE pid = ?", backend).isEmpty());
            }));
            assertEquals(state, error.sqlState());
            Fixtures.assertContains(timesOut ? "lease-store.ledger.transaction-timeout" : "administrator command", error.getMessage());
            assertTrue(error.isRetryable());
            assertEquals(100, remaining());
        }
    }

    private static void administer(String sql) {
        new JdbcTemplate(new DriverManagerDataSource(System.getenv("JDBC_URL"))).execute(sql);
    }

    /** Starts an application that uses its ledger. */
    private ConfigurableApplicationContext withOneConnection(String property) {
        var shop = application().properties(property, "spring.datasource.hikari.maximum-pool-size=1",
            "spring.datasource.hikari.data-source-properties.socketFactory=" + CountingSockets.class.getName()).run();
        shop.getBean(Ledger.class);
        return shop;
    }

    private ConfigurableApplicationContext withoutJpa() {
        return application().initializers((GenericApplicationContext shop) ->
            shop.registerBean("transactionManager", JdbcTransactionManager.class, () -> new JdbcTransactionManager(shop.getBean(DataSource.class))))
            .run("--lease-store.ledger.schema=" + schema);
    }

    private List<String> fences(String ledgerSchema) {
        String sql = "SELECT name FROM " + ledgerSchema + ".resource_fence, convert_from(resource, 'UTF8') name WHERE name IN (?, ?)";
        return jdbc.queryForList(sql, String.class, Ledger.playerLease(id), Ledger.playerLease(id + 1));
    }
}
