package leasestore.ledger;

/** One item of a grant, or of a reversal if the amount is negative. The player is spelled as in the claim. */
public record LedgerEntry(long id, String player, String event, String item, long amount) {}
