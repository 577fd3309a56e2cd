package leasestore.ledger;

import java.time.Instant;
import java.util.Map;

/**
 * What the ledger has recorded for a player and an event. If it was never granted, the maps are empty, and only the
 * status and the reason are set.
 *
 * @param delivery the state of the grant, or of a reversal that has not reached the wallet
 * @param reason the reason of the void or reversal, or null
 * @param cost what a spend took from the wallet, in positive amounts; empty for a grant
 * @param owed as in {@link VoidResult}
 */
public record Reward(Status status, Long claimId, Map<String, Long> items, String sourceKey, Map<String, String> metadata,
                     Instant grantedAt, Delivery delivery, String reason, Map<String, Long> cost, Map<String, Long> owed) {
    /** Whether the reward is in force. */
    public enum Status { GRANTED, VOIDED }

    /** Creates the record of a grant for which nothing is owed. */
    public Reward(Status status, Long claimId, Map<String, Long> items, String sourceKey, Map<String, String> metadata,
                  Instant grantedAt, Delivery delivery, String reason) {
        this(status, claimId, items, sourceKey, metadata, grantedAt, delivery, reason, Map.of(), Map.of());
    }

    Reward owing(Map<String, Long> amounts) {
        return new Reward(status, claimId, items, sourceKey, metadata, grantedAt, delivery, reason, cost, amounts);
    }
}
