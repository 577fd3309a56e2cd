// Converts rewards to the arguments of the SQL functions, and their rows to results.

import type { Rule } from "../../options.js";
import { fields, flag, id, items, recordOf, sqlText } from "../arguments.js";
import type { Id } from "../types.js";
import type { Amounts, GrantResult, Reward, RewardRecord, VoidResult } from "./types.js";

type Text = string | null;
export type GrantRow = [outcome: string, claimId: Text, delivery: GrantResult["delivery"], balances: Text];
export type VoidRow = [VoidResult["outcome"], string, VoidResult["delivery"], Text, Text];
export type RecordRow = [RewardRecord["status"], Text, Text, Text, Text, Text, RewardRecord["delivery"], Text];

/** These are far above the ledger's limits. They keep one call from breaking a shared statement or a lease's name. */
const REQUEST_LENGTH_MAX = 100_000;
const playerText = sqlText(1, 512);
const text = sqlText(0, REQUEST_LENGTH_MAX);

export const player: Rule = (value, what) => (typeof value === "string" ? playerText : id)(value, what);

const checkRewardFields = fields(
    "cannot grant",
    { player, event: text, items },
    { sourceKey: text, sourceOnce: flag, metadata: recordOf(text, '{ store: "steam" }'), allowRandomLook: flag },
);
export const checkEventVoid = fields("cannot void", { player, event: text, reason: text });
export const checkSourceVoid = fields("cannot void", { sourceKey: text, reason: text });
export const checkKey = fields("cannot get a reward", { player, event: text });

export function checkReward(reward: Reward): void {
    checkRewardFields(reward);
    if ("sourceKey" in reward && reward.sourceKey === undefined) {
        throw new TypeError("cannot grant: sourceKey is undefined, so no refund could find this reward; set or omit it");
    }
}

export function playerLease(player: Id): string {
    return `lock:player-${String(player)}`;
}

export function itemsAsText(items: Reward["items"]): Record<string, string> {
    return Object.fromEntries(Object.entries(items).map(([item, count]) => [item, String(count)]));
}

/** The members of a request to `ledger_grant_many`, without the braces. Later changes to `reward` have no effect. */
export function requestMembers(reward: Reward): string {
    const json = JSON.stringify({
        player: String(reward.player),
        event: reward.event,
        items: itemsAsText(reward.items),
        source_key: reward.sourceKey,
        source_once: reward.sourceOnce,
        metadata: reward.metadata,
        allow_random_look: reward.allowRandomLook,
    });
    if (json.length > REQUEST_LENGTH_MAX) throw new RangeError("cannot grant: the reward is too large");
    return json.slice(1, -1);
}

/** A query builder's plugin may have parsed the column already. */
function objectOf(json: Text | Record<string, string>): Record<string, string> | null {
    return typeof json === "string" ? (JSON.parse(json) as Record<string, string>) : json;
}

function amountsOf(json: Text): Amounts | null {
    const amounts = objectOf(json);
    return amounts && Object.fromEntries(Object.entries(amounts).map(([item, digits]) => [item, BigInt(digits)]));
}

export function grantResult(
    [outcome, claimId, delivery, balances]: [...GrantRow, ...Text[]],
    fenced: boolean,
): GrantResult {
    return { outcome: outcome as GrantResult["outcome"], claimId, delivery, balances: amountsOf(balances), fenced };
}

export function voidResult([outcome, reversals, delivery, balances, problem]: VoidRow): VoidResult {
    return { outcome, reversals: Number(reversals), delivery, balances: amountsOf(balances), problem };
}

export function rewardRecord(row: RecordRow): RewardRecord {
    const [status, claimId, items, sourceKey, metadata, grantedAtMs, delivery, reason] = row;
    const grantedAt = grantedAtMs === null ? null : new Date(Number(grantedAtMs));
    return {
        status,
        claimId,
        items: amountsOf(items),
        sourceKey,
        metadata: objectOf(metadata),
        grantedAt,
        delivery,
        reason,
    };
}
