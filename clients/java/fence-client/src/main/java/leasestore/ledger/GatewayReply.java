package leasestore.ledger;

import java.util.Arrays;
import java.util.List;

/** What a {@link Gateway} says about an attempt. The reference is the gateway's own id, and may be null. */
public final class GatewayReply {
    static final GatewayReply ABSENT = new GatewayReply("absent", null, null, null);

    final String result;
    final String reference;
    final Long amount;
    final String note;

    GatewayReply(String result, String reference, Long amount, String note) {
        this.result = result;
        this.reference = storable(reference);
        this.amount = amount;
        this.note = storable(note);
    }

    /** The attempt was charged this amount. */
    public static GatewayReply approved(String reference, long amount) {
        return new GatewayReply("approved", reference, amount, null);
    }

    /** The attempt was declined or cancelled, and will never be charged. */
    public static GatewayReply failed(String reference) {
        return new GatewayReply("failed", reference, null, null);
    }

    /** The gateway has the attempt, which can still succeed. */
    public static GatewayReply pending(String reference) {
        return new GatewayReply("pending", reference, null, null);
    }

    /** The attempt may have been charged. */
    public static GatewayReply unknown(String reference) {
        return new GatewayReply("unknown", reference, null, null);
    }

    /** Adds a message, of which the ledger keeps 256 bytes. */
    public GatewayReply note(String text) {
        return new GatewayReply(result, reference, amount, text);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof GatewayReply that && fields().equals(that.fields());
    }

    @Override
    public int hashCode() {
        return fields().hashCode();
    }

    @Override
    public String toString() {
        return "GatewayReply[result=%s, reference=%s, amount=%s, note=%s]".formatted(fields().toArray());
    }

    /** A gateway's text must not keep its result from being stored. */
    static String storable(String text) {
        return text == null ? null : text.replaceAll("[\\x00\\p{Cs}]", " ");
    }

    private List<Object> fields() {
        return Arrays.asList(result, reference, amount, note);
    }
}
