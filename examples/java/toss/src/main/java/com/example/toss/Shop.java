package com.example.toss;

import leasestore.ledger.Checkout;
import leasestore.ledger.Ledger;
import leasestore.ledger.PaymentOutcome;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RequestParam;
import org.springframework.web.bind.annotation.RestController;

@RestController
record Shop(Ledger ledger, Checkout checkout, TossGateway toss) {
    /** The payment window's success URL. Its amount comes from the browser, so the order's own is confirmed instead. */
    @GetMapping("/success")
    PaymentOutcome confirm(@RequestParam String orderId, @RequestParam String paymentKey) {
        return checkout.pay(orderId, paymentKey).outcome();
    }

    @PostMapping("/webhook")
    void statusChanged(@RequestBody TossGateway.Event event) {
        TossGateway.Payment payment = toss.verify(event);
        if (payment.status().equals("CANCELED")) {
            ledger.voidSource(payment.paymentKey(), "refunded");
        }
        checkout.notify(payment.orderId(), null, payment.paymentKey());
    }
}
