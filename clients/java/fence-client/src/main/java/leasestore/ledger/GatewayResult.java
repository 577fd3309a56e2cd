package leasestore.ledger;

/**
 * What a gateway says about an attempt. The ledger keeps the first 256 bytes of the note, such as a charge id.
 *
 * @deprecated Use {@link GatewayReply}.
 */
@Deprecated(since = "0.5.0")
public record GatewayResult(PaymentStatus status, String note) {
    /** Replaces the characters of the note that PostgreSQL cannot store, so that a note never prevents a report. */
    public GatewayResult {
        if (status == null || status == PaymentStatus.READY) {
            throw new IllegalArgumentException("a gateway's result must be APPROVED, FAILED or UNKNOWN, not " + status);
        }
        note = note == null ? "" : GatewayReply.storable(note);
    }

    /** The attempt was charged. */
    public static GatewayResult approved(String note) {
        return new GatewayResult(PaymentStatus.APPROVED, note);
    }

    /** The attempt was declined, and will never be charged. */
    public static GatewayResult failed(String note) {
        return new GatewayResult(PaymentStatus.FAILED, note);
    }

    /** The attempt may have been charged, or may still be. */
    public static GatewayResult unknown(String note) {
        return new GatewayResult(PaymentStatus.UNKNOWN, note);
    }
}
