package com.example.toss;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** A loopback model of the confirm flow of Toss Payments, written from its documentation. No live gateway was used. */
final class TossMock {
    private static final JsonMapper JSON = new JsonMapper();

    private record Response(int status, Object body) {}

    final HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
    final Map<String, TossGateway.Payment> payments = new ConcurrentHashMap<>();
    volatile boolean losesReplies;
    private final Map<String, String> statusAfterConfirm = new ConcurrentHashMap<>();
    private final Map<String, Response> byIdempotencyKey = new ConcurrentHashMap<>();

    TossMock() throws IOException {
        server.createContext("/v1/payments/", this::serve);
        server.start();
    }

    /** The buyer completes the payment window. Returns the payment key. */
    String authenticate(String order, String nextStatus) {
        String key = "key" + payments.size();
        payments.put(key, new TossGateway.Payment(key, order, "IN_PROGRESS", 4900));
        statusAfterConfirm.put(key, nextStatus);
        return key;
    }

    TossGateway.Payment advance(String key, String status) {
        return payments.compute(key, (same, old) -> new TossGateway.Payment(key, old.orderId(), status, old.totalAmount()));
    }

    private void serve(HttpExchange exchange) throws IOException {
        String target = exchange.getRequestURI().getPath().split("/")[3];
        Response response;
        if (exchange.getRequestMethod().equals("GET")) {
            response = payments.containsKey(target) ? new Response(200, payments.get(target)) : error(404, "NOT_FOUND_PAYMENT");
        } else {
            JsonNode body = JSON.readTree(exchange.getRequestBody());
            response = byIdempotencyKey.computeIfAbsent(exchange.getRequestHeaders().getFirst("Idempotency-Key"),
                key -> target.equals("confirm") ? confirm(body) : new Response(200, advance(target, "CANCELED")));
        }
        try (exchange) {
            if (!losesReplies) {
                exchange.getResponseHeaders().set("Content-Type", "application/json");
                exchange.sendResponseHeaders(response.status(), 0);
                JSON.writeValue(exchange.getResponseBody(), response.body());
            }
        }
    }

    private Response confirm(JsonNode body) {
        String key = body.get("paymentKey").asString();
        TossGateway.Payment payment = payments.get(key);
        if (payment == null || !payment.orderId().equals(body.get("orderId").asString())) {
            return error(404, "NOT_FOUND_PAYMENT_SESSION");
        }
        if (payment.totalAmount() != body.get("amount").asLong()) {
            return error(403, "FORBIDDEN_REQUEST");
        }
        if (!payment.status().equals("IN_PROGRESS")) {
            return error(400, "ALREADY_PROCESSED_PAYMENT");
        }
        payment = advance(key, statusAfterConfirm.get(key));
        return payment.status().equals("ABORTED") ? error(403, "REJECT_CARD_COMPANY") : new Response(200, payment);
    }

    private static Response error(int status, String code) {
        return new Response(status, Map.of("code", code));
    }
}
