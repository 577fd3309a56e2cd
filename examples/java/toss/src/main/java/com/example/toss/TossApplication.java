package com.example.toss;

import leasestore.ledger.Checkout;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;
import leasestore.ledger.Price;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.simple.JdbcClient;

@SpringBootApplication
public class TossApplication {
    public static void main(String[] args) {
        SpringApplication.run(TossApplication.class, args);
    }

    @Bean
    Checkout checkout(Ledger ledger, TossGateway toss, JdbcClient jdbc) {
        Checkout.Pricer price = (tx, order) ->
            jdbc.sql("SELECT currency, amount FROM orders WHERE id = ? AND NOT paid").param(order).query(Price.class).optional();
        return ledger.checkout(toss, price, (tx, attempt) -> {
            long player = jdbc.sql("UPDATE orders SET paid = true WHERE id = ? RETURNING player").param(attempt.order()).query(Long.class).single();
            tx.grant(Grant.of(player, "purchase:" + attempt.attemptId()).item("gold", 500).sourceKey(attempt.reference()));
        });
    }
}
