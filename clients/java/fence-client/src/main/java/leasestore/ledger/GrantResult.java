package leasestore.ledger;

import java.util.Map;

/**
 * The result of a grant. Every outcome is final, so a message can be acknowledged after any of them.
 *
 * @param claimId the number of the grant, or null if the event was never granted
 * @param delivery {@code WALLET}, or {@code OUTBOX} if the ledger uses the outbox; null unless this call applied the grant
 * @param balances what the wallet returned for each item; empty unless this call credited it
 * @param fenced whether this call ran under a lease
 */
public record GrantResult(Outcome outcome, Long claimId, Delivery delivery, Map<String, Long> balances, boolean fenced) {
    /** Whether this call granted the event, an earlier one did, or the event is void. */
    public enum Outcome { APPLIED, REPLAYED, VOIDED }

    /** Returns whether this call granted the event. */
    public boolean applied() {
        return outcome == Outcome.APPLIED;
    }
}
