package leasestore.ledger;

import java.time.Instant;

/**
 * One change of one balance. A grant or spend with several items has an entry for each.
 *
 * @param id the id of the claim or reversal
 * @param event the event id that was passed to the grant or spend
 * @param amount the change of the balance, which is negative for a cost, a partial refund, and the reversal of a grant
 * @param reverses the id of the entry that this one takes back, or null
 * @param reason the reason of a reversal or a partial refund, or null
 */
public record HistoryEntry(long id, EntryKind kind, String event, String item, long amount, Instant recordedAt, Long reverses, String reason) {}
