import { LedgerError } from "../errors.js";
import { serializable } from "../json.js";
import type { Attempt, CheckoutReport, PaymentGroup } from "./types.js";

/** What a call has found out. The rest of its report follows from that. */
export type RunResult = Omit<CheckoutReport, "group" | "reason" | "blocked"> & { readonly blocked?: boolean | undefined };

const GROUPS: Record<CheckoutReport["outcome"], PaymentGroup> = {
    approved: "paid",
    failed: "not_paid",
    closed: "not_paid",
    skipped: "not_paid",
    too_many: "not_paid",
    pending: "wait",
    unknown: "wait",
    held: "wait",
    error: "wait",
    expired: "needs_operator",
    mismatched: "needs_operator",
    unrecorded: "needs_operator",
    contradicted: "needs_operator",
    missing: "needs_operator",
    foreign: "needs_operator",
};

function blockedError(): LedgerError {
    const message = "this payment was not started, because the order's earlier attempt may still be charged";
    return Object.assign(new LedgerError(message), { retryable: true });
}

/** For an attempt that a call returns. `data` can be a card's token, so it stays out of JSON, logs and copies. */
export function withHiddenData(attempt: Attempt): Attempt {
    return Object.defineProperty(serializable({ ...attempt }), "data", { value: attempt.data, enumerable: false });
}

export function reportOf(result: RunResult): CheckoutReport {
    const { outcome, attempt, recorded, cause, action, blocked = false } = result;
    return serializable({
        group: GROUPS[outcome],
        outcome,
        attempt: attempt && withHiddenData(attempt),
        recorded,
        blocked,
        reason: outcome === "failed" ? attempt?.note : undefined,
        action: outcome === "pending" && !blocked ? action : undefined,
        cause: cause ?? (blocked ? blockedError() : undefined),
    });
}
