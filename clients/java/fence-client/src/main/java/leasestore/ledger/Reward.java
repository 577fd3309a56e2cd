package leasestore.ledger;

import java.time.Instant;
import java.util.Map;

/**
 * What the ledger has recorded for a player and an event. If it was never granted, the maps are empty, and only the
 * status and the reason are set.
 *
 * @param player the player, as the grant spelled it
 * @param event the event id, as the grant spelled it
 * @param items what was granted or bought, even after a refund
 * @param cost what a spend took from the wallet, in positive amounts; empty for a grant
 * @param refunded what partial refunds have taken of each item; empty after a void
 * @param owed as {@link VoidResult#owed}
 * @param delivery the state of the grant, or of a reversal that has not reached the wallet
 * @param reason the reason of the void or reversal, or null
 */
public record Reward(Status status, String player, String event, Long claimId, Map<String, Long> items, Map<String, Long> cost,
                     Map<String, Long> refunded, Map<String, Long> owed, String sourceKey, Map<String, String> metadata, Instant grantedAt,
                     Delivery delivery, String reason) {
    /** Whether the reward is in force. */
    public enum Status { GRANTED, VOIDED }
}
