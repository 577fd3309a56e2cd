package leasestore.ledger;

/**
 * The result of a claim.
 *
 * @param claimId the number of the grant, or of a bundle's first item
 * @param reversed whether a replayed grant has since been reversed
 */
public record ClaimResult(Outcome outcome, long claimId, boolean reversed) {
    /** Whether this call or an earlier one granted the event. */
    public enum Outcome { APPLIED, REPLAYED }

    /** Returns whether this call granted the event. Change your own rows only then. */
    public boolean applied() {
        return outcome == Outcome.APPLIED;
    }
}
