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
    final String action;

    GatewayReply(String result, String reference, Long amount, String note) {
        this(result, reference, amount, note, null);
    }

    private GatewayReply(String result, String reference, Long amount, String note, String action) {
        this.result = result;
        this.reference = storable(reference);
        this.amount = amount;
        this.note = storable(note);
        this.action = action;
    }

    /** The attempt was charged this amount. */
    public static GatewayReply approved(String reference, long amount) {
        return new GatewayReply("approved", reference, amount, null);
    }

    /** The attempt was declined or cancelled, and will never be charged. */
    public static GatewayReply failed(String reference) {
        return new GatewayReply("failed", reference, null, null);
    }

    /**
     * The gateway did not process this request, as after a rate limit or an invalid argument. The attempt fails unless it was
     * sent before. Only {@link Gateway#charge} may return this, and only if it sent the request once.
     */
    public static GatewayReply refused() {
        return new GatewayReply("refused", null, null, null);
    }

    /** The gateway has the attempt, which can still succeed. */
    public static GatewayReply pending(String reference) {
        return new GatewayReply("pending", reference, null, null);
    }

    /** The attempt may have been charged. */
    public static GatewayReply unknown(String reference) {
        return new GatewayReply("unknown", reference, null, null);
    }

    /** Adds a message, of which the ledger keeps 256 bytes. That of a failure is its {@link CheckoutResult#reason()}. */
    public GatewayReply note(String text) {
        return new GatewayReply(result, reference, amount, text, action);
    }

    /** Adds what the buyer needs to complete a pending attempt, such as a challenge's URL. It is neither stored nor logged. */
    public GatewayReply action(String text) {
        return new GatewayReply(result, reference, amount, note, text);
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
        return "GatewayReply[result=%s, reference=%s, amount=%s, note=%s]".formatted(result, reference, amount, note);
    }

    /** A gateway's text must not keep its result from being stored. */
    static String storable(String text) {
        return text == null ? null : text.replaceAll("[\\x00\\p{Cs}]", " ");
    }

    private List<Object> fields() {
        return Arrays.asList(result, reference, amount, note, action);
    }
}
