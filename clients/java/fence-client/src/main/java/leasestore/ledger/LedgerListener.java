package leasestore.ledger;

import java.time.Duration;
import java.util.Map;

/**
 * Observes a ledger, for example to record metrics. Its methods run on the caller's thread, and must not block. Their exceptions are logged and
 * have no other effect.
 */
public interface LedgerListener {
    /**
     * Called when a call returns or throws. In a transaction, that is before the commit.
     *
     * @param operation {@code grant}, {@code spend}, {@code void}, {@code refund_part}, {@code retry_owed}, {@code transaction},
     *     or one such as {@code payment.pay} or {@code gateway.charge}
     * @param outcome the result's outcome in lower case, which is {@code applied}, {@code replayed}, {@code voided}, {@code reversed},
     *     {@code retried}, {@code completed} for a transaction, or the result of a payment or gateway call. For an exception, it is
     *     {@code blocked}, {@code conflict}, {@code held}, {@code insufficient}, {@code invalid}, {@code not_granted}, {@code rejected},
     *     {@code stale}, {@code unavailable}, {@code unknown}, {@code voided} or {@code error}
     */
    default void onCall(String operation, String outcome, Duration latency) {}

    /** Called when a grant or spend was applied without a lease. */
    default void onUnfencedGrant() {}

    /** Called when a call has ended the transactions of a lease's earlier holders. */
    default void onTakeover(int transactions) {}

    /** Called when a void, a partial refund or a retry returns with amounts that the wallet has not given back, also if it is a repeat. */
    default void onOwed(Map<String, Long> owed) {}
}
