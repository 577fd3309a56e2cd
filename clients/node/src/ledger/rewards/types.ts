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
    /** Set it to `false` if the source key pays for several events or players. */
    sourceOnce?: boolean | undefined;
    metadata?: Readonly<Record<string, string>> | undefined;
    /** Accepts an event id that looks random, without a source key. */
    allowRandomLook?: boolean | undefined;
}

/** Amounts by item. */
export type Amounts = Readonly<Record<string, bigint>>;

export interface GrantResult {
    /** Each is final, so acknowledge the message. */
    readonly outcome: "applied" | "replayed" | "voided";
    /** `null` if the event was voided before any grant. */
    readonly claimId: string | null;
    /** Where this call sent the items: to the outbox if no wallet is registered. `null` unless it applied them. */
    readonly delivery: "wallet" | "outbox" | null;
    /** What the wallet returned, if this call credited it. */
    readonly balances: Amounts | null;
    /** Whether this call presented a fencing token. */
    readonly fenced: boolean;
}

export interface VoidResult {
    /** `reversed` if this call reversed a grant. After either outcome, later grants are `voided`. */
    readonly outcome: "reversed" | "voided";
    /** The number of entries that this call reversed. */
    readonly reversals: number;
    /** `dead_letter` if the wallet rejected a reversal. The void is in force even then. */
    readonly delivery: "wallet" | "outbox" | "dead_letter" | null;
    readonly balances: Amounts | null;
    /** Why the wallet rejected a reversal. */
    readonly problem: string | null;
}

/** The fields of the grant are `null` if the event was voided before any. */
export interface RewardRecord {
    readonly status: "granted" | "voided";
    readonly claimId: string | null;
    readonly items: Amounts | null;
    readonly sourceKey: string | null;
    readonly metadata: Readonly<Record<string, string>> | null;
    readonly grantedAt: Date | null;
    readonly delivery: "wallet" | "outbox" | "delivered" | "dead_letter" | "discarded" | null;
    /** The reason for the void or reversal. */
    readonly reason: string | null;
}

/** Every transaction of the ledger has this call. */
export interface Granting {
    /** Like `ledger.grant`, but commits with this transaction, under its lease if it has one. */
    grant(reward: Reward): Promise<GrantResult>;
}
