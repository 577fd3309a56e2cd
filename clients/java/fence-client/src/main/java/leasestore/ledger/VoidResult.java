package leasestore.ledger;

import java.util.List;
import java.util.Map;

/**
 * The result of a void. After either outcome, the event or source key can no longer be granted.
 *
 * @param player the player of the grant, or null if nothing was ever granted
 * @param event the event of the grant, or of a source key's first grant; null if nothing was ever granted
 * @param events the events that this call reversed, oldest first. Undo your own writes for these. Only a source key can have several
 * @param reversals the number of entries that this call wrote
 * @param delivery the state of the reversals, including those of earlier calls; null if nothing was ever granted
 * @param balances what the wallet returned for each item
 * @param owed the amount of each item that the wallet has not given back, because its reversal is a dead letter
 * @param problem the cause of a dead letter, or null
 */
public record VoidResult(Outcome outcome, String player, String event, List<String> events, int reversals, Delivery delivery,
                         Map<String, Long> balances, Map<String, Long> owed, String problem) {
    /** Whether this call reversed a grant, or found nothing to reverse. */
    public enum Outcome { REVERSED, VOIDED }

    /** Returns whether the event or source key was ever granted. It is true for a repeated refund, and false for a mistyped key. */
    public boolean wasGranted() {
        return delivery != null;
    }
}
