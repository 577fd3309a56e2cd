package com.example.payments;

import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import leasestore.ledger.GatewayResult;
import leasestore.ledger.Payment;
import leasestore.ledger.PaymentGateway;
import org.springframework.stereotype.Component;

/** Approves every charge, in memory. Replace it with calls to your gateway. */
@Component
class DemoGateway implements PaymentGateway {
    private final Map<String, GatewayResult> charges = new ConcurrentHashMap<>();

    @Override
    public GatewayResult charge(Payment payment) {
        return charges.computeIfAbsent(payment.attemptId(), key -> GatewayResult.approved("charge-" + key));
    }

    @Override
    public Optional<GatewayResult> status(Payment payment) {
        return Optional.ofNullable(charges.get(payment.attemptId()));
    }
}
