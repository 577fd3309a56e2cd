package leasestore.ledger;

import java.time.Duration;
import java.util.Objects;

/** What a gateway states about itself. */
final class GatewayTerms {
    private GatewayTerms() {}

    static void check(Gateway gateway) {
        Objects.requireNonNull(gateway.name(), "the gateway's name");
        Arguments.notNegative("the gateway's key lifetime", gateway.keyLifetime());
        gateway.resendWindow().ifPresent(time -> Arguments.notNegative("the gateway's resend window", time));
        gateway.lookupLag().ifPresent(time -> Arguments.notNegative("the gateway's look-up lag", time));
        gateway.pendingLifetime().ifPresent(time -> Arguments.notNegative("the gateway's pending lifetime", time));
        if (Arguments.notNegative("the gateway's reply timeout", gateway.replyTimeout()).isZero()) {
            throw new IllegalArgumentException("the gateway's reply timeout must not be zero");
        }
        if (gateway.pendingLifetime().isPresent() && !canCancel(gateway)) {
            throw new IllegalArgumentException("a gateway with a pending lifetime must implement cancel");
        }
    }

    /** Returns the fields that every request to {@code ledger_payment_step} has. */
    static JsonObject toJson(Gateway gateway) {
        return new JsonObject().put("gateway", gateway.name())
            .put("key_lifetime_ms", millis(gateway.keyLifetime()))
            .put("resend_window_ms", millis(gateway.resendWindow().orElse(null)))
            .put("lookup_lag_ms", millis(gateway.lookupLag().orElse(null)))
            .put("pending_lifetime_ms", millis(gateway.pendingLifetime().orElse(null)));
    }

    private static Long millis(Duration time) {
        return time == null ? null : time.toMillis();
    }

    private static boolean canCancel(Gateway gateway) {
        try {
            return !gateway.getClass().getMethod("cancel", PaymentAttempt.class).getDeclaringClass().equals(Gateway.class);
        } catch (NoSuchMethodException hiddenFromReflection) {
            return true;
        }
    }
}
