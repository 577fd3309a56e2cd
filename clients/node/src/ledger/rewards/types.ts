import type { Amount, Id } from "../types.js";

/** Identifies a reward. */
export interface RewardKey {
    player: Id;
    /** Names the reward, and is the same in every retry. */
    event: string;
}

export interface Reward extends RewardKey {
    /** Such as `{ gold: 500 }`. Up to 32 items are granted together. */
    items: Readonly<Record<string, Amount>>;
    /** The id that the purchase's refund will carry. */
    sourceKey?: string | undefined;
    /** Set it to `false` if the source key pays for several events of one player. */
    sourceOnce?: boolean | undefined;
    metadata?: Readonly<Record<string, string>> | undefined;
    /** Accepts an event id that looks random, without a source key. */
    allowRandomLook?: boolean | undefined;
}

export interface Spend extends RewardKey {
    /** Such as `{ gold: 100 }`. */
    cost: Readonly<Record<string, Amount>> | OrderedCost;
    /** What the player gets for it. Cost and items have up to 32 entries in all. */
    items?: Readonly<Record<string, Amount>> | undefined;
    metadata?: Readonly<Record<string, string>> | undefined;
}

/** One price, which several kept balances pay. */
export interface OrderedCost {
    readonly amount: Amount;
    /** The items to take it from, in order, such as `["free", "paid"]`. */
    readonly from: readonly string[];
}

export interface EventRefund extends RewardKey {
    reason: string;
}

/** Identifies the grants of a purchase. */
export interface PurchaseKey {
    sourceKey: string;
}

export interface SourceRefund extends PurchaseKey {
    reason: string;
}

export interface PartialRefund extends SourceRefund {
    /** The total that the seller has refunded so far, from 0 to `price`. */
    refunded: string | number | bigint;
    /** What the buyer paid, in the same unit. */
    price: Amount;
}

/** Amounts by item. */
export type Amounts = Readonly<Record<string, bigint>>;

export interface GrantResult {
    /** Each is final, so acknowledge the message. */
    readonly outcome: "applied" | "replayed" | "voided";
    /** `null` if the event was voided before any grant. */
    readonly claimId: string | null;
    /**
     * Where this call sent the items: to the balances, or to the outbox if the ledger uses it. `null` unless it applied
     * them.
     */
    readonly delivery: "wallet" | "outbox" | null;
    /** What the wallet returned, if this call credited it. */
    readonly balances: Amounts | null;
    /** Whether this call presented a fencing token. */
    readonly fenced: boolean;
}

export interface SpendResult extends GrantResult {
    /** After either, the player has paid once. */
    readonly outcome: "applied" | "replayed";
    readonly claimId: string;
    /** What each item paid of an ordered cost, after either outcome. Absent for any other cost. */
    readonly split?: Amounts;
}

/** What the results of all refunds have. */
export interface RefundResult {
    /** The grant's player, as the grant spelled it. `null` if nothing was granted. */
    readonly player: string | null;
    /** The grant's event. For a source key with several, it is the first. */
    readonly event: string | null;
    /** The events that this call reversed, oldest first. Undo your own writes for these. */
    readonly events: readonly string[];
    /** Covers earlier calls too. The refund is in force even if a rejected reversal is a `dead_letter`. */
    readonly delivery: "wallet" | "outbox" | "dead_letter" | null;
    readonly balances: Amounts | null;
    /** The wallet's error, if it rejected a reversal. */
    readonly problem: string | null;
    /** What the wallet has not given back, or `null`. */
    readonly owed: Amounts | null;
}

export interface VoidReport extends RefundResult {
    /** `reversed` if this call reversed a grant. After either outcome, later grants are `voided`. */
    readonly outcome: "reversed" | "voided";
    /** The number of entries that this call reversed. */
    readonly reversals: number;
    /** `false` if nothing was ever granted under the event or key, as when it is mistyped or its grant is late. */
    readonly wasGranted: boolean;
}

export interface PartialRefundResult extends RefundResult {
    /** `replayed` if the share was already taken, and `voided` if the whole purchase was. Each is final. */
    readonly outcome: "applied" | "replayed" | "voided";
}

/** `reversals` is the number of entries that this call passed to the wallet. */
export interface RetryResult extends Omit<VoidReport, "outcome"> {
    readonly outcome: "retried";
}

/** The fields of the grant are `null` if the event was voided before any. */
export interface RewardReport {
    readonly status: "granted" | "voided";
    /** The player and the event, as the grant spelled them. */
    readonly player: string | null;
    readonly event: string | null;
    readonly claimId: string | null;
    readonly items: Amounts | null;
    /** `null` unless the event is a spend. */
    readonly cost: Amounts | null;
    readonly sourceKey: string | null;
    readonly metadata: Readonly<Record<string, string>> | null;
    readonly grantedAt: Date | null;
    readonly delivery: "wallet" | "outbox" | "delivered" | "dead_letter" | "discarded" | null;
    /** The reason for the void or reversal. */
    readonly reason: string | null;
    /** What the wallet has not given back after a void, or `null`. */
    readonly owed: Amounts | null;
    /** What partial refunds have taken of `items`. Absent if that is nothing, and after a void. */
    readonly refunded?: Amounts;
}

export interface HistoryOptions {
    /** The `next` of the previous page. Without it, the page starts at the newest entry. */
    before?: Id | null | undefined;
    /** The size of the page, from 1 to 500. The default is 100. */
    limit?: number | undefined;
}

/** A `reversal` cancels a grant or a partial refund, and a `spend_reversal` a spend's cost or item. */
export type EntryKind = "grant" | "spend" | "partial_refund" | "reversal" | "spend_reversal";

/** One change of one balance. A grant or spend with several items has an entry for each. */
export interface HistoryEntry {
    readonly id: string;
    readonly kind: EntryKind;
    readonly event: string;
    readonly item: string;
    /** Negative for a cost, a partial refund, and the reversal of a grant. */
    readonly amount: bigint;
    readonly recordedAt: Date;
    /** The id of the entry that this one takes back, or `null`. */
    readonly reverses: string | null;
    /** `null` unless it is a reversal or a partial refund. */
    readonly reason: string | null;
}

export interface HistoryPage {
    /** The newest is first. */
    readonly entries: readonly HistoryEntry[];
    /** Pass it as `before` to read the older entries. `null` if there are none. */
    readonly next: string | null;
}
