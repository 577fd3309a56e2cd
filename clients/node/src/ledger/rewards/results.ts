// Converts the rows of grants and the JSON of `ledger_call` to results.

import { serializable } from "../json.js";
import type { Amounts, EntryKind, GrantResult, HistoryPage, RefundResult, RewardReport, SpendResult } from "./types.js";

type Text = string | null;
type Digits = Record<string, string>;
export type GrantRow = [outcome: string, claimId: Text, delivery: GrantResult["delivery"], balances: Text];
export type Refund = RefundResult & { readonly outcome: string };

export interface RefundJson extends Pick<Refund, "outcome" | "events" | "delivery" | "problem"> {
    player_id: Text;
    reward_event_id: Text;
    balances: Digits;
    owed: Digits;
    /** A partial refund has neither of these. */
    reversals?: string;
    was_granted?: boolean;
}

export interface RecordJson extends Pick<RewardReport, "delivery" | "reason"> {
    voided: boolean;
    player_id: Text;
    reward_event_id: Text;
    claim_id: Text;
    items: Digits;
    cost: Digits;
    refunded?: Digits;
    owed: Digits;
    source_key: Text;
    metadata: Record<string, string>;
    granted_at_ms: Text;
}

export interface HistoryJson {
    entries: {
        id: string;
        kind: EntryKind;
        reward_event_id: string;
        item: string;
        amount: string;
        recorded_at_ms: string;
        reverses: Text;
        reason: Text;
    }[];
    next: Text;
}

export function amountsOf(amounts: Digits): Amounts {
    return serializable(Object.fromEntries(Object.entries(amounts).map(([item, digits]) => [item, BigInt(digits)])));
}

function unlessEmpty(amounts: Digits | null | undefined): Amounts | null {
    return amounts && Object.keys(amounts).length > 0 ? amountsOf(amounts) : null;
}

export function grantResult(
    [outcome, claimId, delivery, balances]: [...GrantRow, ...Text[]],
    fenced: boolean,
): GrantResult {
    return serializable({
        outcome: outcome as GrantResult["outcome"],
        claimId,
        delivery,
        balances: unlessEmpty(JSON.parse(balances ?? "null") as Digits | null),
        fenced,
    });
}

/** `ledger_grant_many` cannot gain a column, so that of the balances also holds the split. */
export function orderedSpendResult(
    [outcome, claimId, delivery, both]: [...GrantRow, ...Text[]],
    fenced: boolean,
): GrantResult & Pick<SpendResult, "split"> {
    const { balances, split } = JSON.parse(both ?? "{}") as Partial<Record<string, Digits | null>>;
    const result = grantResult([outcome, claimId, delivery, null], fenced);
    return serializable({ ...result, balances: unlessEmpty(balances), split: amountsOf(split ?? {}) });
}

export function refundResult(json: RefundJson): Refund {
    const { outcome, player_id: player, reward_event_id: event, events, delivery, problem, reversals } = json;
    const amounts = { balances: unlessEmpty(json.balances), owed: unlessEmpty(json.owed) };
    const ofVoid = reversals === undefined ? {} : { reversals: Number(reversals), wasGranted: json.was_granted };
    return serializable({ outcome, player, event, events, delivery, problem, ...amounts, ...ofVoid });
}

export function rewardReport(json: RecordJson): RewardReport {
    const wasGranted = json.claim_id !== null;
    return serializable({
        status: json.voided ? "voided" : "granted",
        player: json.player_id,
        event: json.reward_event_id,
        claimId: json.claim_id,
        items: wasGranted ? amountsOf(json.items) : null,
        cost: unlessEmpty(json.cost),
        sourceKey: json.source_key,
        metadata: wasGranted ? json.metadata : null,
        grantedAt: wasGranted ? new Date(Number(json.granted_at_ms)) : null,
        delivery: json.delivery,
        reason: json.reason,
        owed: unlessEmpty(json.owed),
        ...(json.refunded && { refunded: amountsOf(json.refunded) }),
    });
}

export function historyPage({ entries, next }: HistoryJson): HistoryPage {
    const converted = entries.map(({ id, kind, reward_event_id: event, item, reverses, reason, ...json }) => {
        const recordedAt = new Date(Number(json.recorded_at_ms));
        return serializable({ id, kind, event, item, amount: BigInt(json.amount), recordedAt, reverses, reason });
    });
    return { entries: converted, next };
}
