package leasestore.ledger;

import java.util.Map;

/**
 * The result of a void. After either outcome, the event or source key can no longer be granted.
 *
 * @param reversals the number of entries that this call wrote
 * @param delivery {@code WALLET}, {@code OUTBOX}, or {@code DEAD_LETTER} if the wallet rejected an entry; null without entries
 * @param balances what the wallet returned for each item
 * @param problem the cause of a dead letter, or null
 */
public record VoidResult(Outcome outcome, int reversals, Delivery delivery, Map<String, Long> balances, String problem) {
    /** Whether this call reversed a grant, or found nothing to reverse. */
    public enum Outcome { REVERSED, VOIDED }
}
