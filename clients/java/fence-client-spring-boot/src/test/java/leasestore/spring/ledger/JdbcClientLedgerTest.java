package leasestore.spring.ledger;

import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.springframework.jdbc.core.simple.JdbcClient;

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
}
