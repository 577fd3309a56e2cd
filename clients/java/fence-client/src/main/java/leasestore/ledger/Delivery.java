package leasestore.ledger;

/** How far a ledger entry has come on its way to the wallet. */
public enum Delivery {
    /** It was credited in the transaction that wrote it. */
    WALLET,
    /** It is waiting in the outbox, or is being delivered. */
    OUTBOX,
    /** The outbox has delivered it. */
    DELIVERED,
    /** It was rejected, and needs an operator. */
    DEAD_LETTER,
    /** An operator has discarded it. */
    DISCARDED
}
