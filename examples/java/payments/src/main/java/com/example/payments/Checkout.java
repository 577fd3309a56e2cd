package com.example.payments;

import java.time.Duration;
import leasestore.ledger.PaymentResult;
import leasestore.ledger.Payments;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

@RestController
record Checkout(Payments payments, JdbcClient jdbc) {
    @PostMapping("/orders/{id}/pay")
    PaymentResult.Outcome pay(@PathVariable String id) {
        long amount = jdbc.sql("SELECT amount FROM orders WHERE id = ?").param(id).query(Long.class).single();
        return payments.pay(id, "EUR-cent", amount).outcome();
    }

    @Scheduled(fixedDelay = 60_000)
    void finishAbandoned() {
        payments.finishAbandoned(Duration.ofMinutes(5));
    }
}
