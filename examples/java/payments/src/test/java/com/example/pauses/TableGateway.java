package com.example.pauses;

import java.util.Optional;
import leasestore.ledger.GatewayResult;
import leasestore.ledger.Payment;
import leasestore.ledger.PaymentGateway;
import org.springframework.jdbc.core.simple.JdbcClient;

/** A gateway that several processes share. It charges once for each idempotency key, on connections of its own. */
record TableGateway(JdbcClient jdbc) implements PaymentGateway {
    @Override
    public GatewayResult charge(Payment payment) {
        jdbc.sql("""
            INSERT INTO charges (key, order_id) VALUES (?, ?)
            ON CONFLICT (key) DO UPDATE SET requests = charges.requests + 1""").params(payment.attemptId(), payment.order()).update();
        return GatewayResult.approved(payment.attemptId());
    }

    @Override
    public Optional<GatewayResult> status(Payment payment) {
        return jdbc.sql("SELECT key FROM charges WHERE key = ?").param(payment.attemptId()).query(String.class).optional().map(GatewayResult::approved);
    }
}
