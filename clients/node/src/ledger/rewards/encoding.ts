// Converts calls to the arguments of the SQL functions.

import { range, type Rule, type } from "../../options.js";
import { amount, amountOrZero, fields, flag, id, items, recordOf, sqlText } from "../arguments.js";
import type { Id } from "../types.js";
import type {
    EventRefund,
    HistoryOptions,
    OrderedCost,
    PartialRefund,
    PurchaseKey,
    Reward,
    RewardKey,
    SourceRefund,
    Spend,
} from "./types.js";

/** A grant or a spend. */
export interface WriteRequest {
    readonly player: string;
    /** Names the call in a message. */
    readonly action: string;
    /** The members of a request to `ledger_grant_many`, without the braces. */
    readonly members: string;
    /** Whether it is a spend with an ordered cost. */
    readonly isOrdered?: boolean;
}

/** A refund or a read. */
export interface CallRequest {
    /** Names the call in a message. */
    readonly action: string;
    /** The request to `ledger_call`. */
    readonly fields: Readonly<Record<string, string | undefined>>;
}

/** These are far above the ledger's limits. They keep one call from breaking a shared statement or a lease's name. */
const REQUEST_LENGTH_MAX = 100_000;
const playerText = sqlText(1, 512);
const text = sqlText(0, REQUEST_LENGTH_MAX);
const metadata = recordOf(text, '{ store: "steam" }');

export const player: Rule = (value, what) => (typeof value === "string" ? playerText : id)(value, what);

function isOrdered(cost: unknown): cost is OrderedCost {
    return Array.isArray((cost as Partial<OrderedCost> | null | undefined)?.from);
}

const itemNames: Rule = (value, what) => {
    for (const name of value as unknown[]) text(name, `${what}: a name`);
};

const cost: Rule = (value, what) => {
    if (isOrdered(value)) fields(what, { amount, from: itemNames })(value);
    else items(value, what);
};

const checkReward = fields(
    "cannot grant",
    { player, event: text, items },
    { sourceKey: text, sourceOnce: flag, metadata, allowRandomLook: flag },
);
const checkSpend = fields("cannot spend", { player, event: text, cost }, { items, metadata });
const checkEventVoid = fields("cannot void", { player, event: text, reason: text });
const checkSourceVoid = fields("cannot void", { sourceKey: text, reason: text });
const checkPartialRefund = fields("cannot refund a part", {
    sourceKey: text,
    refunded: amountOrZero,
    price: amount,
    reason: text,
});
const checkHistoryOptions = fields(
    "cannot read a history",
    {},
    { before: (value, what) => (value === null ? undefined : amount(value, what)), limit: range(1, 500) },
);

export function playerLease(player: Id): string {
    return `lock:player-${String(player)}`;
}

function itemsAsText(items: Reward["items"]): Record<string, string> {
    return Object.fromEntries(Object.entries(items).map(([item, count]) => [item, String(count)]));
}

function writeRequest(verb: string, request: { player: string } & Record<string, unknown>): WriteRequest {
    const action = `${verb} player ${request.player}`;
    const json = JSON.stringify(request);
    if (json.length > REQUEST_LENGTH_MAX) throw new RangeError(`cannot ${action}: the request is too large`);
    return { player: request.player, action, members: json.slice(1, -1) };
}

export function grantRequest(reward: Reward): WriteRequest {
    checkReward(reward);
    if ("sourceKey" in reward && reward.sourceKey === undefined) {
        throw new TypeError(
            "cannot grant: sourceKey is undefined, so no refund could find this reward; set or omit it",
        );
    }
    return writeRequest("grant to", {
        player: String(reward.player),
        event: reward.event,
        items: itemsAsText(reward.items),
        source_key: reward.sourceKey,
        source_once: reward.sourceOnce,
        metadata: reward.metadata,
        allow_random_look: reward.allowRandomLook,
    });
}

export function spendRequest(spend: Spend): WriteRequest {
    checkSpend(spend);
    const { cost } = spend;
    const request = writeRequest("spend for", {
        player: String(spend.player),
        event: spend.event,
        cost: isOrdered(cost) ? { amount: String(cost.amount), from: cost.from } : itemsAsText(cost),
        items: spend.items && itemsAsText(spend.items),
        metadata: spend.metadata,
    });
    return { ...request, isOrdered: isOrdered(cost) };
}

function about(key: RewardKey | PurchaseKey, verb: string, more: CallRequest["fields"]): CallRequest {
    if ("sourceKey" in key) {
        return { action: `${verb} the source key ${key.sourceKey}`, fields: { ...more, source_key: key.sourceKey } };
    }
    const player = String(key.player);
    const action = `${verb} the event ${key.event} of player ${player}`;
    return { action, fields: { ...more, player_id: player, reward_event_id: key.event } };
}

function checkKey(key: RewardKey | PurchaseKey, prefix: string): void {
    type("object")(key, `${prefix}: the argument`);
    fields(prefix, "sourceKey" in key ? { sourceKey: text } : { player, event: text })(key);
}

export function eventVoidRequest(request: EventRefund): CallRequest {
    checkEventVoid(request);
    return about(request, "void", { call: "void", reason: request.reason });
}

export function sourceVoidRequest(request: SourceRefund): CallRequest {
    checkSourceVoid(request);
    return about(request, "void", { call: "void", reason: request.reason });
}

export function partialRefundRequest(request: PartialRefund): CallRequest {
    checkPartialRefund(request);
    const [refunded, price] = [request.refunded, request.price].map(String);
    return about(request, "refund a part of", { call: "refund_part", refunded, price, reason: request.reason });
}

export function retryRequest(key: RewardKey | PurchaseKey): CallRequest {
    checkKey(key, "cannot retry");
    return about(key, "collect for", { call: "retry_owed" });
}

export function getRequest(key: RewardKey | PurchaseKey): CallRequest {
    checkKey(key, "cannot get a reward");
    return about(key, "read", { call: "get" });
}

export function playerRequest(call: string, id: Id, more: CallRequest["fields"] = {}): CallRequest {
    player(id, "the player");
    return { action: `read the ${call} of player ${id}`, fields: { ...more, call, player_id: String(id) } };
}

export function balanceRequest(id: Id, item: string): CallRequest {
    text(item, "the item");
    return playerRequest("balance", id, { item });
}

export function historyRequest(id: Id, options: HistoryOptions): CallRequest {
    checkHistoryOptions(options);
    return playerRequest("history", id, { before: options.before?.toString(), limit: options.limit?.toString() });
}
