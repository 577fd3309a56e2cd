// Where the statements of a reward call run: on the ledger's connections, or in a transaction.

import type { Fence } from "../../leases/lease.js";
import type { Sql } from "../database/statements.js";
import { isBlocked, refusal } from "../failures.js";
import type { Trace } from "../telemetry.js";
import { BLOCKED_MS_MAX, blockedFailure, shortWaitMs, untilUnblocked } from "./blocked.js";
import type { CallRequest, WriteRequest } from "./encoding.js";
import { Gate } from "./gate.js";
import { Grants } from "./grants.js";
import type { PlayerLeases } from "./player-leases.js";
import type { RefundJson } from "./results.js";
import type { GrantResult } from "./types.js";
import { Writer } from "./writer.js";
import { sendInTransaction } from "./writes.js";

export interface Target {
    read<Json>(request: CallRequest): Promise<Json>;
    write(request: WriteRequest, trace: Trace): Promise<GrantResult>;
    refund(request: CallRequest, trace: Trace): Promise<RefundJson>;
}

interface Refusal {
    error_code?: string;
    error_message: string;
    error_constraint: string | null;
}

/** @param waitMs How long a refund waits for a lock. */
async function send<Json>(sql: Sql, { action, fields }: CallRequest, waitMs = 0): Promise<Json> {
    const request = JSON.stringify({ ...fields, wait: `${waitMs} ms` });
    const [[text]] = (await sql.call("call", [request])) as [[string]];
    const json = JSON.parse(text) as Refusal | null;
    if (json?.error_code) throw refusal(action, json.error_code, json.error_message, json.error_constraint);
    return json as Json;
}

function unlessBlocked<T>(action: string, statement: Promise<T>): Promise<T> {
    return statement.catch((error: unknown) => {
        throw blockedFailure(action, error);
    });
}

/** A refusal leaves the transaction usable. A lock timeout aborts it, so each call has one attempt, with the whole wait. */
export function transactionTarget(sql: Sql, fence: Fence | undefined): Target {
    return {
        read: (request) => send(sql, request),
        write: (request, trace) => unlessBlocked(request.action, sendInTransaction(sql, { request, fence, trace })),
        refund(request, trace) {
            trace.fenced = fence !== undefined;
            return unlessBlocked(request.action, send<RefundJson>(sql, request, BLOCKED_MS_MAX));
        },
    };
}

/** Blocked calls get few connections, and so do not fill the pool. */
export function poolTarget(sql: Sql, leases: PlayerLeases | undefined, waitMs: number): Target {
    const retries = new Gate(2);
    const refunds = new Gate(3);
    // This keeps a burst out of the pool's queue, where its deadlines would run.
    const reads = new Gate(256);
    const grants = new Grants(leases, new Writer(sql, retries), waitMs);
    return {
        read: (request) => reads.run(() => unlessBlocked("read the ledger", send(sql, request))),
        write: (request, trace) => grants.add(request, trace),
        refund: (request) =>
            untilUnblocked(request.action, { first: refunds, retries }, async (blockedMs) => {
                try {
                    return await send<RefundJson>(sql, request, shortWaitMs(blockedMs));
                } catch (error) {
                    if (isBlocked(error)) return undefined;
                    throw error;
                }
            }),
    };
}
