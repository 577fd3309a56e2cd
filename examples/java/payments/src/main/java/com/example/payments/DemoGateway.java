package com.example.payments;

import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import leasestore.ledger.Gateway;
import leasestore.ledger.GatewayReply;
import leasestore.ledger.PaymentAttempt;
import org.springframework.stereotype.Component;

/** Approves every charge, in memory. Replace it with calls to your gateway. */
@Component
class DemoGateway implements Gateway {
    private final Map<String, GatewayReply> charges = new ConcurrentHashMap<>();

    @Override
    public String name() {
        return "demo";
    }

    @Override
    public Duration keyLifetime() {
        return Duration.ofHours(24);
    }

    @Override
    public GatewayReply charge(PaymentAttempt attempt) {
        return charges.computeIfAbsent(attempt.attemptId(), key -> GatewayReply.approved("charge-" + key, attempt.amount()));
    }

    @Override
    public Optional<GatewayReply> status(PaymentAttempt attempt) {
        return Optional.ofNullable(charges.get(attempt.attemptId()));
    }
}
