package com.example.payments;

import leasestore.ledger.Ledger;
import leasestore.ledger.PaymentGateway;
import leasestore.ledger.Payments;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.scheduling.annotation.EnableScheduling;

@SpringBootApplication
@EnableScheduling
public class PaymentsApplication {
    public static void main(String[] args) {
        SpringApplication.run(PaymentsApplication.class, args);
    }

    @Bean
    Payments payments(Ledger ledger, PaymentGateway gateway, JdbcClient jdbc) {
        return ledger
            .payments(gateway, (tx, payment) -> jdbc.sql("UPDATE orders SET status = 'paid' WHERE id = ?").param(payment.order()).update())
            .awaitsPayment((tx, payment) ->
                jdbc.sql("SELECT status = 'open' FROM orders WHERE id = ?").param(payment.order()).query(Boolean.class).single());
    }
}
