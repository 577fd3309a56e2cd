package com.example.pauses;

import java.time.Duration;
import java.util.Optional;
import leasestore.ledger.Gateway;
import leasestore.ledger.GatewayReply;
import leasestore.ledger.PaymentAttempt;
import org.springframework.jdbc.core.simple.JdbcClient;

/** A gateway that several processes share. It charges once for each idempotency key, on connections of its own. */
record TableGateway(JdbcClient jdbc) implements Gateway {
    @Override
    public String name() {
        return "table";
    }

    @Override
    public Duration keyLifetime() {
        return Duration.ofHours(24);
    }

    @Override
    public GatewayReply charge(PaymentAttempt attempt) {
        jdbc.sql("""
            INSERT INTO charges (key, order_id) VALUES (?, ?)
            ON CONFLICT (key) DO UPDATE SET requests = charges.requests + 1""").params(attempt.attemptId(), attempt.order()).update();
        return GatewayReply.approved(attempt.attemptId(), attempt.amount());
    }

    @Override
    public Optional<GatewayReply> status(PaymentAttempt attempt) {
        return jdbc.sql("SELECT key FROM charges WHERE key = ?").param(attempt.attemptId()).query(String.class).optional()
            .map(key -> GatewayReply.approved(key, attempt.amount()));
    }
}
