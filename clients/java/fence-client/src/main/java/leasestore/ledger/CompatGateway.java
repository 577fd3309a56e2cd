package leasestore.ledger;

import java.time.Duration;
import java.util.Locale;
import java.util.Objects;
import java.util.Optional;

/** A {@link PaymentGateway} as a {@link Gateway}. Its name is null, and its key lifetime may be. */
@Deprecated
record CompatGateway(PaymentGateway calls, Duration keyLifetime) implements Gateway {
    @Override
    public String name() {
        return null;
    }

    @Override
    public GatewayReply charge(PaymentAttempt attempt) throws Exception {
        return replyOf(Objects.requireNonNull(calls.charge(Payment.of(attempt).withNote("")), "charge returned null"));
    }

    @Override
    public Optional<GatewayReply> status(PaymentAttempt attempt) throws Exception {
        return Objects.requireNonNull(calls.status(Payment.of(attempt)), "status returned null").map(CompatGateway::replyOf);
    }

    private static GatewayReply replyOf(GatewayResult result) {
        return new GatewayReply(result.status().name().toLowerCase(Locale.ROOT), null, null, result.note());
    }
}
