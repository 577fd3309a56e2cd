package com.example.toss;

import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import leasestore.ledger.Gateway;
import leasestore.ledger.GatewayReply;
import leasestore.ledger.PaymentAttempt;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.http.MediaType;
import org.springframework.http.client.JdkClientHttpRequestFactory;
import org.springframework.stereotype.Component;
import org.springframework.web.client.HttpClientErrorException;
import org.springframework.web.client.RestClient;

/** The calls to Toss Payments. An attempt's data is the payment key that the buyer's browser brought back. */
@Component
class TossGateway implements Gateway {
    record Payment(String paymentKey, String orderId, String status, long totalAmount) {}

    /** The body of PAYMENT_STATUS_CHANGED. */
    record Event(Payment data) {}

    private final RestClient api;

    TossGateway(@Value("${toss.url}") String url, @Value("${toss.secret-key}") String secretKey) {
        var requests = new JdkClientHttpRequestFactory();
        requests.setReadTimeout(Duration.ofSeconds(60));
        api = RestClient.builder().requestFactory(requests).baseUrl(url + "/v1/payments")
            .defaultHeaders(headers -> headers.setBasicAuth(secretKey, "")).build();
    }

    @Override
    public String name() {
        return "toss";
    }

    @Override
    public Duration keyLifetime() {
        return Duration.ofDays(15);
    }

    @Override
    public GatewayReply charge(PaymentAttempt attempt) {
        var body = Map.of("paymentKey", attempt.data(), "orderId", attempt.order(), "amount", attempt.amount());
        try {
            return replyOf(post(api.post().uri("/confirm"), attempt.attemptId(), body)).orElseThrow();
        } catch (HttpClientErrorException refusal) {
            // A refusal can also mean that the payment is already confirmed, so its status decides.
            Optional<Payment> payment = paymentOf(attempt);
            if (payment.isEmpty() && Set.of(400, 403, 404).contains(refusal.getStatusCode().value())) {
                return GatewayReply.failed(null).note(refusal.getMessage());
            }
            return payment.flatMap(TossGateway::replyOf).orElseThrow(() -> refusal);
        }
    }

    @Override
    public Optional<GatewayReply> status(PaymentAttempt attempt) {
        return paymentOf(attempt).flatMap(TossGateway::replyOf);
    }

    @Override
    public GatewayReply cancel(PaymentAttempt attempt) {
        var request = api.post().uri("/{key}/cancel", attempt.reference());
        return replyOf(post(request, "cancel-" + attempt.attemptId(), Map.of("cancelReason", "not deposited"))).orElseThrow();
    }

    /** Anybody can post an event, so only its payment key is used. */
    Payment verify(Event event) {
        return find(event.data().paymentKey()).orElseThrow();
    }

    /** A buyer can send any key, also that of another order. */
    private Optional<Payment> paymentOf(PaymentAttempt attempt) {
        return find(attempt.data()).filter(payment -> payment.orderId().equals(attempt.order()));
    }

    private Optional<Payment> find(String paymentKey) {
        try {
            return Optional.of(api.get().uri("/{key}", paymentKey).retrieve().body(Payment.class));
        } catch (HttpClientErrorException.NotFound error) {
            if (error.getResponseBodyAsString().contains("NOT_FOUND_PAYMENT")) {
                return Optional.empty();
            }
            throw error;
        }
    }

    private static Payment post(RestClient.RequestBodySpec request, String idempotencyKey, Object body) {
        return request.header("Idempotency-Key", idempotencyKey).contentType(MediaType.APPLICATION_JSON).body(body).retrieve().body(Payment.class);
    }

    /** Returns nothing for a payment that has not been confirmed. */
    private static Optional<GatewayReply> replyOf(Payment payment) {
        return switch (payment.status()) {
            case "DONE", "PARTIAL_CANCELED" -> Optional.of(GatewayReply.approved(payment.paymentKey(), payment.totalAmount()));
            case "ABORTED", "EXPIRED", "CANCELED" -> Optional.of(GatewayReply.failed(payment.paymentKey()));
            case "READY", "IN_PROGRESS" -> Optional.empty();
            default -> Optional.of(GatewayReply.pending(payment.paymentKey()));
        };
    }
}
