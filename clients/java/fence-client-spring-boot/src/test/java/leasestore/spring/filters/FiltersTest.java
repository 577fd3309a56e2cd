package leasestore.spring.filters;

import static org.junit.jupiter.api.Assertions.assertEquals;

import jakarta.persistence.Entity;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.Id;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import leasestore.ledger.Ledger;
import leasestore.spring.ledger.SpringTransactions;
import org.hibernate.Session;
import org.hibernate.annotations.Filter;
import org.hibernate.annotations.FilterDef;
import org.hibernate.annotations.ParamDef;
import org.hibernate.annotations.TenantId;
import org.hibernate.context.spi.CurrentTenantIdentifierResolver;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.orm.jpa.vendor.HibernateJpaVendorAdapter;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Tenants and shops share one table. The sessions that replace that of open-in-view must hide the same rows. */
@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
class FiltersTest {
    @Entity(name = "Card")
    @FilterDef(name = "shops", parameters = @ParamDef(name = "ids", type = Integer.class))
    @Filter(name = "shops", condition = "shop IN (:ids)")
    static class Card {
        @Id
        String id;
        @TenantId
        String tenant;
        int shop;
    }

    private final String name = "test_" + UUID.randomUUID().toString().replace("-", "");
    private final JdbcTemplate server = new JdbcTemplate(new DriverManagerDataSource(System.getenv("JDBC_URL")));
    private EntityManagerFactory factory;
    private JpaTransactionManager manager;
    private SpringTransactions transactions;
    private Session request;
    private String tenant = "north";

    @BeforeAll
    void start() {
        server.execute("CREATE DATABASE " + name);
        var database = new DriverManagerDataSource(System.getenv("JDBC_URL").replaceFirst("(//[^/]*/)[^?]*", "$1" + name));
        Ledger.withoutStore(database).installSchema();
        new JdbcTemplate(database).execute("""
            CREATE TABLE card AS SELECT tenant || shop AS id, tenant, shop
            FROM unnest(ARRAY['north', 'south']) tenant, generate_series(1, 3) shop""");
        var bean = new LocalContainerEntityManagerFactoryBean();
        bean.setDataSource(database);
        bean.setPackagesToScan(Card.class.getPackageName());
        bean.setJpaVendorAdapter(new HibernateJpaVendorAdapter());
        bean.setJpaPropertyMap(Map.of("hibernate.tenant_identifier_resolver", new Resolver()));
        bean.afterPropertiesSet();
        factory = bean.getObject();
    }

    @AfterAll
    void stop() {
        factory.close();
        server.execute("DROP DATABASE " + name);
    }

    @BeforeEach
    void openRequest() {
        tenant = "north";
        manager = new JpaTransactionManager(factory);
        transactions = new SpringTransactions(manager);
        request = factory.createEntityManager().unwrap(Session.class);
        TransactionSynchronizationManager.bindResource(factory, new EntityManagerHolder(request));
    }

    @AfterEach
    void closeRequest() {
        TransactionSynchronizationManager.unbindResource(factory);
        request.close();
    }

    @Test
    void aGatewayCallHasTheRequestsTenant() throws Exception {
        tenant = "south";
        assertEquals(List.of("north1", "north2", "north3"), transactions.callGateway(this::cards));
    }

    @Test
    void aGatewayCallHasTheRequestsFilters() throws Exception {
        request.enableFilter("shops").setParameterList("ids", List.of(1, 3));
        assertEquals(List.of("north1", "north3"), transactions.callGateway(this::cards));
    }

    @Test
    void aTransactionHasTheRequestsFilters() {
        request.enableFilter("shops").setParameter("ids", 2);
        assertEquals(List.of("north2"), cardsInTransaction());
    }

    @Test
    void aTransactionKeepsTheTenantAndParametersThatItOpenedWith() {
        request.enableFilter("shops").setParameter("ids", 2);
        tenant = "south";
        manager.setEntityManagerInitializer(entities -> entities.unwrap(Session.class).enableFilter("shops").setParameter("ids", 3));
        assertEquals(List.of("south3"), cardsInTransaction());
    }

    @Test
    void aTransactionOfTheRootTenantReadsAllTenants() {
        request.enableFilter("shops").setParameter("ids", 2);
        tenant = "root";
        assertEquals(List.of("north2", "south2"), cardsInTransaction());
    }

    private List<String> cardsInTransaction() {
        return Ledger.withoutStore(transactions).withoutLease(tx -> cards());
    }

    private List<String> cards() {
        return SharedEntityManagerCreator.createSharedEntityManager(factory).createQuery("SELECT id FROM Card ORDER BY id", String.class).getResultList();
    }

    private final class Resolver implements CurrentTenantIdentifierResolver<String> {
        @Override
        public String resolveCurrentTenantIdentifier() {
            return tenant;
        }

        @Override
        public boolean validateExistingCurrentSessions() {
            return false;
        }

        @Override
        public boolean isRoot(String id) {
            return id.equals("root");
        }
    }
}
