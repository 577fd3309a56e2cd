package leasestore.ledger;

import java.util.List;
import java.util.Map;

/**
 * The result of {@link Ledger#refundPart}. Every outcome is final, so the seller's notice can be acknowledged after any of them.
 *
 * @param player the player of the purchase, or null if it was never granted
 * @param event its event, or null if it was never granted
 * @param events as {@link VoidResult#events}, after a refund of the whole price
 * @param delivery {@code DEAD_LETTER} if the wallet rejected any part, {@code WALLET} if this call took one, and otherwise null.
 *     For the whole price, it is that of {@link VoidResult}
 * @param balances what the wallet returned for each item that this call changed
 * @param owed as {@link VoidResult#owed}
 * @param problem the cause of a dead letter, or null
 */
public record PartialRefundResult(Outcome outcome, String player, String event, List<String> events, Delivery delivery,
                                  Map<String, Long> balances, Map<String, Long> owed, String problem) {
    /** Whether this call took something back, nothing more was due, or the purchase is void. */
    public enum Outcome { APPLIED, REPLAYED, VOIDED }

    /** Returns whether this call took something back. */
    public boolean applied() {
        return outcome == Outcome.APPLIED;
    }
}
