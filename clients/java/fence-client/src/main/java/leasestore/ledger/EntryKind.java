package leasestore.ledger;

/** What caused a {@link HistoryEntry}. */
public enum EntryKind {
    /** An item of a grant. */
    GRANT,
    /** A cost or an item of a spend. */
    SPEND,
    /** The share of an item that a partial refund took back. */
    PARTIAL_REFUND,
    /** The reversal of a grant, or of one of its partial refunds. */
    REVERSAL,
    /** The reversal of a spend's cost or item. */
    SPEND_REVERSAL
}
