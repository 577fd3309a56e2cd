package leasestore.spring.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.net.InetSocketAddress;
import java.net.Socket;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.function.Supplier;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import leasestore.ledger.LedgerException;
import leasestore.spring.Fixtures;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.context.event.ApplicationReadyEvent;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.event.EventListener;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionExecutionListener;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class WalletCheckTest {
    private static final String GUARD = "SELECT ledger_guard_balance('purse', 'gold')";
    private static final Grant REWARD = Grant.of(1, "quest-1").item("gold", 500);

    @EnableAutoConfiguration
    static class WithHibernate {}

    @EnableAutoConfiguration(excludeName = {
        "org.springframework.boot.autoconfigure.orm.jpa.HibernateJpaAutoConfiguration",
        "org.springframework.boot.hibernate.autoconfigure.HibernateJpaAutoConfiguration"})
    static class WithJdbc {}

    static class OwnLedger {
        @Bean
        @Lazy
        Ledger ledger(PlatformTransactionManager manager, @Value("${own-schema}") String schema) {
            return Ledger.withoutStore(new SpringTransactions(manager)).schema(schema);
        }
    }

    static class Timings implements TransactionExecutionListener {}

    record Shop(Ledger ledger) {}

    record GuardsWhenReady(JdbcTemplate jdbc) {
        @EventListener(ApplicationReadyEvent.class)
        void guard() {
            jdbc.execute(GUARD);
        }
    }

    private final String schema = "test_" + UUID.randomUUID().toString().replace("-", "");
    private final String url = System.getenv("JDBC_URL") + "&currentSchema=" + schema;
    private final JdbcTemplate jdbc = new JdbcTemplate(new DriverManagerDataSource(url));

    @BeforeEach
    void install() {
        Ledger.withoutStore(jdbc.getDataSource()).schema(schema).installSchema();
        jdbc.execute("""
            CREATE TABLE purse AS SELECT 1 AS player, 0::bigint AS gold;
            CREATE FUNCTION credit(entry ledger_entry) RETURNS bigint LANGUAGE sql
            AS 'UPDATE purse SET gold = gold + entry.amount RETURNING gold'""");
    }

    @AfterEach
    void drop() {
        jdbc.execute("DROP SCHEMA " + schema + " CASCADE");
    }

    private void register(String state) {
        jdbc.execute("SELECT ledger_set_wallet('credit'" + (state.equals("waived") ? ", guarded => false)" : ")"));
        if (state.equals("guarded")) {
            jdbc.execute(GUARD);
        } else if (state.equals("waived_by_upgrade")) {
            jdbc.execute("INSERT INTO reward_setting VALUES ('wallet_guard', 'waived_by_upgrade')");
        }
        assertEquals(state, jdbc.queryForObject("SELECT state FROM ledger_wallet_guard()", String.class));
    }

    private SpringApplicationBuilder application(boolean hibernate) {
        return new SpringApplicationBuilder(hibernate ? WithHibernate.class : WithJdbc.class)
            .properties("lease-store.client.enabled=false", "lease-store.ledger.schema=" + schema, "spring.datasource.url=" + url)
            .properties("spring.data.jpa.repositories.enabled=false");
    }

    private static SpringApplicationBuilder withRunner(SpringApplicationBuilder application, Consumer<Ledger> work) {
        return application.initializers(context -> context.getBeanFactory()
            .registerSingleton("runner", (ApplicationRunner) arguments -> work.accept(context.getBean(Ledger.class))));
    }

    private long gold() {
        return jdbc.queryForObject("SELECT gold FROM purse", Long.class);
    }

    private void assertPays(SpringApplicationBuilder application) {
        try (var context = application.run()) {
            context.getBean(Ledger.class).grant(REWARD);
        }
        assertEquals(500, gold());
    }

    private void assertRefused(Executable action) {
        Fixtures.warnings(() -> {
            String message = assertThrows(RuntimeException.class, action).getMessage();
            Fixtures.assertContains(schema + "\".ledger_guard_balance(", message);
            Fixtures.assertContains("guarded => false", message);
        });
    }

    @ParameterizedTest
    @CsvSource({"true, missing", "false, missing", "true, waived_by_upgrade"})
    void aWalletThatNeedsAGuardFailsTheStartup(boolean hibernate, String state) {
        register(state);
        assertRefused(() -> application(hibernate).run().close());
    }

    @ParameterizedTest
    @CsvSource({"true, guarded", "true, waived", "false, waived_by_upgrade"})
    void anyOtherWalletPays(boolean hibernate, String state) {
        register(state);
        assertPays(application(hibernate));
    }

    @Test
    void aWalletThatARunnerRegistersIsChecked() {
        assertRefused(() -> withRunner(application(false), ledger -> register("missing")).run().close());
    }

    @Test
    void theApplicationCanGuardItsWalletWhileItStarts() {
        register("waived_by_upgrade");
        assertPays(application(true).sources(GuardsWhenReady.class));
    }

    @Test
    void callsBeforeTheCheckAreRefusedUntilTheWalletIsGuarded() {
        register("waived_by_upgrade");
        assertPays(withRunner(application(true), ledger -> {
            assertRefused(() -> ledger.grant(REWARD));
            assertRefused(() -> ledger.withoutLease(tx -> tx.grant(REWARD)));
            assertEquals(0, gold());
            jdbc.execute(GUARD);
        }));
    }

    @Test
    void onlyAnApplicationThatUsesTheLedgerIsChecked() {
        register("missing");
        Supplier<SpringApplicationBuilder> application = () -> new SpringApplicationBuilder(WithJdbc.class, OwnLedger.class)
            .properties("lease-store.client.enabled=false", "spring.datasource.url=" + url, "own-schema=" + schema, "spring.data.jpa.repositories.enabled=false");
        application.get().run().close();
        assertRefused(() -> application.get().sources(Shop.class).run().close());
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aTransactionListenerFailsTheStartupUntilTheApplicationChooses(boolean share) {
        register("guarded");
        Fixtures.warnings(() -> {
            String message = assertThrows(IllegalStateException.class, () -> application(false).sources(Timings.class).run().close()).getMessage();
            Fixtures.assertContains(Timings.class.getName(), message);
            Fixtures.assertContains("lease-store.ledger.share-statements", message);
        });
        assertPays(application(false).sources(Timings.class).properties("lease-store.ledger.share-statements=" + share));
    }

    @Test
    void aPoolThatCanLoseItsSchemaFailsTheStartup() {
        register("guarded");
        var application = application(false).properties("spring.datasource.hikari.schema=" + schema, "spring.datasource.hikari.auto-commit=false");
        Fixtures.warnings(() -> {
            String message = assertThrows(IllegalStateException.class, () -> application.run().close()).getMessage();
            Fixtures.assertContains("currentSchema", message);
        });
    }

    @Test
    void theApplicationStartsWhileTheDatabaseIsDown() throws Exception {
        // A socket that is bound but does not listen refuses connections.
        try (var down = new Socket()) {
            down.bind(new InetSocketAddress("127.0.0.1", 0));
            try (var context = application(false).run("--spring.datasource.url=jdbc:postgresql://127.0.0.1:" + down.getLocalPort() + "/absent")) {
                assertThrows(LedgerException.class, () -> context.getBean(Ledger.class).grant(REWARD));
            }
        }
    }
}
