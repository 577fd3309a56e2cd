package leasestore.spring.ledger;

import static org.junit.jupiter.api.Assertions.assertEquals;

import com.zaxxer.hikari.HikariDataSource;
import java.util.List;
import leasestore.ledger.Checkout;
import leasestore.ledger.Ledger;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.jdbc.support.JdbcTransactionManager;

@EnabledIfEnvironmentVariable(named = "JDBC_URL", matches = ".+")
class JdbcClientLedgerTest extends SpringLedgerContract {
    @Override
    String excluded() {
        return "org.springframework.boot.autoconfigure.orm.jpa.HibernateJpaAutoConfiguration,"
            + "org.springframework.boot.autoconfigure.data.jpa.JpaRepositoriesAutoConfiguration";
    }

    @Override
    long addGold() {
        return context.getBean(JdbcClient.class).sql("UPDATE wallet SET gold = gold + 1 RETURNING gold").query(Long.class).single();
    }

    /** Both pools share one server connection, on which the driver's statement names would collide. */
    @Test
    @EnabledIfEnvironmentVariable(named = "PGBOUNCER_URL", matches = ".+")
    void paymentsNeedNoOptionsForPgBouncer() {
        for (String name : List.of("first-", "second-")) {
            try (var pool = new HikariDataSource()) {
                pool.setJdbcUrl(System.getenv("PGBOUNCER_URL"));
                pool.setMaximumPoolSize(1);
                Ledger pooled = Ledger.create(STORE.client(), new SpringTransactions(new JdbcTransactionManager(pool))).schema(schema);
                Checkout checkout = checkout(pooled, () -> {},
                    (tx, attempt) -> JdbcClient.create(pool).sql("UPDATE " + schema + ".wallet SET gold = gold + ?").param(1).update());
                for (int order = 0; order < 8; order++) {
                    checkout.pay(name + order);
                }
            }
        }
        assertEquals(16, gold());
    }
}
