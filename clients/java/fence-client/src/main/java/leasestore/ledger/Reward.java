package leasestore.ledger;

import java.time.Instant;
import java.util.Map;

/**
 * What the ledger has recorded for a player and an event. If it was never granted, the maps are empty, and only the
 * status and the reason are set.
 *
 * @param delivery the state of the grant, not of its reversal
 * @param reason the reason of the void or reversal, or null
 */
public record Reward(Status status, Long claimId, Map<String, Long> items, String sourceKey, Map<String, String> metadata,
                     Instant grantedAt, Delivery delivery, String reason) {
    /** Whether the reward is in force. */
    public enum Status { GRANTED, VOIDED }
}
