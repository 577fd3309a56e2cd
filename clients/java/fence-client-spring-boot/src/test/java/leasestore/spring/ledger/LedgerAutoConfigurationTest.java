package leasestore.spring.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicReference;
import javax.sql.DataSource;
import leasestore.client.FenceClient;
import leasestore.junit.LeaseStoreExtension;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import leasestore.ledger.LedgerException;
import leasestore.ledger.SchemaException;
import leasestore.spring.Fixtures;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.env.MapPropertySource;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.transaction.PlatformTransactionManager;

class LedgerAutoConfigurationTest {
    @Configuration(proxyBeanMethods = false)
    @ImportAutoConfiguration(LedgerAutoConfiguration.class)
    static class Application {}

    @RegisterExtension
    static final LeaseStoreExtension STORE = new LeaseStoreExtension();

    /** The data sources have no URL, so any connection at startup would fail. */
    @ParameterizedTest
    @ValueSource(ints = {0, 1, 2})
    void anApplicationStartsWithAnyNumberOfDatabases(int databases) {
        try (var context = new AnnotationConfigApplicationContext()) {
            context.registerBean(FenceClient.class, () -> FenceClient.builder(STORE.address()).build());
            for (int i = 0; i < databases; i++) {
                DataSource database = new DriverManagerDataSource();
                context.registerBean("database" + i, DataSource.class, () -> database);
                context.registerBean("manager" + i, PlatformTransactionManager.class, () -> new DataSourceTransactionManager(database));
            }
            context.register(Application.class);
            context.refresh();
            assertEquals(databases == 1 ? 1 : 0, context.getBeansOfType(Ledger.class).size());
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aPropertyLetsAnotherThreadSendTheStatement(boolean share) {
        var sender = new AtomicReference<Thread>();
        var database = new DriverManagerDataSource() {
            @Override
            public Connection getConnection() throws SQLException {
                sender.compareAndSet(null, Thread.currentThread());
                throw new SQLException("no database");
            }
        };
        try (var context = new AnnotationConfigApplicationContext()) {
            context.getEnvironment().getPropertySources().addFirst(
                new MapPropertySource("test", Map.of("lease-store.client.enabled", false, "lease-store.ledger.share-statements", share)));
            context.registerBean(PlatformTransactionManager.class, () -> new DataSourceTransactionManager(database));
            context.register(Application.class);
            context.refresh();
            assertThrows(LedgerException.class, () -> context.getBean(Ledger.class).grant(Grant.of(1, "quest-1").item("gold", 1)));
            assertEquals(share, sender.get() != Thread.currentThread());
        }
    }

    @Test
    void anotherDatabaseIsRefusedByName() {
        Ledger ledger = Ledger.create(STORE.client(), new DriverManagerDataSource("jdbc:h2:mem:;MODE=MySQL"));
        List<Executable> calls = List.of(ledger::installSchema, () -> ledger.transaction("name", tx -> null), () -> ledger.grant(Grant.of(1, "quest-1")));
        calls.forEach(call -> Fixtures.assertContains("only PostgreSQL, and this database is H2", assertThrows(SchemaException.class, call).getMessage()));
    }
}
