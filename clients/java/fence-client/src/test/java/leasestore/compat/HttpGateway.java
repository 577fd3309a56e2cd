package leasestore.compat;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.Optional;
import leasestore.ledger.GatewayResult;
import leasestore.ledger.Payment;
import leasestore.ledger.PaymentGateway;

/** A client of the gateway that {@link TakeoverTest} plays. */
@SuppressWarnings("deprecation")
record HttpGateway(String url) implements PaymentGateway {
    private static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    @Override
    public GatewayResult charge(Payment payment) throws IOException, InterruptedException {
        return result(send(HttpRequest.newBuilder(URI.create(url))
            .header("Idempotency-Key", payment.attemptId())
            .header("Content-Type", "application/json")
            .POST(HttpRequest.BodyPublishers.ofString("{\"amount\": \"" + payment.amount() + "\"}"))));
    }

    @Override
    public Optional<GatewayResult> status(Payment payment) throws IOException, InterruptedException {
        HttpResponse<String> response = send(HttpRequest.newBuilder(URI.create(url + "/" + payment.attemptId())));
        return response.statusCode() == 404 ? Optional.empty() : Optional.of(result(response));
    }

    private static HttpResponse<String> send(HttpRequest.Builder request) throws IOException, InterruptedException {
        return HTTP.send(request.timeout(Duration.ofSeconds(30)).build(), HttpResponse.BodyHandlers.ofString());
    }

    private static GatewayResult result(HttpResponse<String> response) {
        return switch (response.statusCode()) {
            case 200 -> GatewayResult.approved(response.body());
            case 422 -> GatewayResult.failed(response.body());
            default -> GatewayResult.unknown("HTTP " + response.statusCode());
        };
    }
}
