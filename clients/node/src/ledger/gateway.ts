// Calls the application's gateway. Only an explicit reply is a result; everything else is unknown.

import type { Lease } from "../lease.js";
import type { PaymentOptions } from "./payment-types.js";
import type { GatewayResult, Payment } from "./types.js";

type Gateway = Pick<PaymentOptions, "charge" | "status">;

export interface Finding {
    readonly result: GatewayResult;
    readonly note: string;
    readonly cause?: unknown;
}

function findingOf(reply: unknown, method: keyof Gateway): Finding {
    const { result, note } = (typeof reply === "string" ? { result: reply } : (reply ?? {})) as Record<string, unknown>;
    if (result !== "approved" && result !== "failed" && result !== "unknown") {
        const hint = method === "status" ? "; return null if the gateway never received the attempt" : "";
        throw new TypeError(`${method} must return "approved", "failed" or "unknown", not ${String(result)}${hint}`);
    }
    return { result, note: typeof note === "string" ? note : "" };
}

/** The exception's text stays out of the ledger, because it may contain card data or credentials. */
function unknown(cause: unknown): Finding {
    return { result: "unknown", note: "", cause };
}

export async function charge(gateway: Gateway, payment: Payment, lease: Lease): Promise<Finding> {
    // A worker can still pause after this check. Its late charge then has the same idempotency key as its successor's.
    lease.check();
    try {
        return findingOf(await gateway.charge(payment), "charge");
    } catch (error) {
        return unknown(error);
    }
}

/** Returns `null` if the gateway never received the attempt. */
export async function lookUp(gateway: Gateway, payment: Payment): Promise<Finding | null> {
    try {
        const reply = await gateway.status(payment);
        return reply === null ? null : findingOf(reply, "status");
    } catch (error) {
        return unknown(error);
    }
}
