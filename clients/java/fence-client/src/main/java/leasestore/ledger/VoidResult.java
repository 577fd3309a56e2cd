package leasestore.ledger;

import java.util.Map;

/**
 * The result of a void. After either outcome, the event or source key can no longer be granted.
 *
 * @param reversals the number of entries that this call wrote
 * @param delivery the state of the reversals, including those of earlier calls; null if nothing was ever granted
 * @param balances what the wallet returned for each item
 * @param problem the cause of a dead letter, or null
 */
public record VoidResult(Outcome outcome, int reversals, Delivery delivery, Map<String, Long> balances, String problem) {
    /** Whether this call reversed a grant, or found nothing to reverse. */
    public enum Outcome { REVERSED, VOIDED }

    /** Returns the amount of each item that the wallet has not given back, because its reversal is a dead letter. */
    public Map<String, Long> owed() {
        return Amounts.owedOf(balances);
    }

    /** Returns whether the event or source key was ever granted. It is true for a repeated refund, and false for a mistyped key. */
    public boolean wasGranted() {
        return delivery != null;
    }

    VoidResult owing(Map<String, Long> amounts) {
        return new VoidResult(outcome, reversals, delivery, Amounts.of(balances, Map.of(), amounts), problem);
    }
}
