package leasestore.ledger;

import java.util.Map;

/**
 * The result of a void. After either outcome, the event or source key can no longer be granted.
 *
 * @param reversals the number of entries that this call wrote
 * @param delivery the state of the reversals, including those of earlier calls; null if nothing was ever granted
 * @param balances what the wallet returned for each item
 * @param problem the cause of a dead letter, or null
 * @param owed the amount of each item that the wallet has not given back, because its reversal is a dead letter
 */
public record VoidResult(Outcome outcome, int reversals, Delivery delivery, Map<String, Long> balances, String problem, Map<String, Long> owed) {
    /** Whether this call reversed a grant, or found nothing to reverse. */
    public enum Outcome { REVERSED, VOIDED }

    /** Creates a result in which nothing is owed. */
    public VoidResult(Outcome outcome, int reversals, Delivery delivery, Map<String, Long> balances, String problem) {
        this(outcome, reversals, delivery, balances, problem, Map.of());
    }

    /** Returns whether the event or source key was ever granted. It is true for a repeated refund, and false for a mistyped key. */
    public boolean wasGranted() {
        return delivery != null;
    }

    VoidResult owing(Map<String, Long> amounts) {
        return new VoidResult(outcome, reversals, delivery, balances, problem, amounts);
    }
}
