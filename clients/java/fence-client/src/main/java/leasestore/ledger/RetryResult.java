package leasestore.ledger;

import java.util.List;
import java.util.Map;

/**
 * The result of {@link Ledger#retryOwed(String)}. The other components are those of {@link VoidResult}.
 *
 * @param reversals the number of entries that this call passed to the wallet
 * @param owed what the wallet has still not given back
 */
public record RetryResult(Outcome outcome, String player, String event, List<String> events, int reversals, Delivery delivery,
                          Map<String, Long> balances, Map<String, Long> owed, String problem) {
    /** A retry has one outcome, whatever it collects. */
    public enum Outcome { RETRIED }

    /** Returns whether the event or source key was ever granted. */
    public boolean wasGranted() {
        return player != null;
    }
}
