// The statements that grant and spend.

import type { Fence } from "../../leases/lease.js";
import type { Sql } from "../database/statements.js";
import { refusal } from "../failures.js";
import type { Trace } from "../telemetry.js";
import type { WriteRequest } from "./encoding.js";
import { grantResult, type GrantRow, orderedSpendResult } from "./results.js";
import type { GrantResult } from "./types.js";

export type WriteRow = [...GrantRow, code: string, message: string, constraint: string | null, takeovers: string | null];

export interface Write {
    readonly request: WriteRequest;
    readonly fence: Fence | undefined;
    readonly trace: Trace;
}

function jsonOf({ request, fence }: Write, blockedMs: number): string {
    const fencing = fence ? `"resource":${JSON.stringify(fence.name)},"token":${fence.token}` : '"unfenced":true';
    const blocked = blockedMs === 0 ? "" : `,"blocked_ms":${Math.round(blockedMs)}`;
    return `{${request.members},${fencing}${blocked}}`;
}

export function sendWrites(sql: Sql, writes: readonly Write[], blockedMs = 0): Promise<WriteRow[]> {
    for (const { trace, fence } of writes) trace.fenced = fence !== undefined;
    return sql.call<WriteRow>("grant_many", [`[${writes.map((write) => jsonOf(write, blockedMs)).join()}]`]);
}

/** Returns nothing if the write was blocked, and throws if it was refused. */
export function resultOf({ request, fence, trace }: Write, row: WriteRow): GrantResult | undefined {
    const [outcome, , , , code, message, constraint, takeovers] = row;
    trace.takeovers += Number(takeovers);
    if (outcome === "refused") throw refusal(request.action, code, message, constraint);
    if (outcome === "blocked") return undefined;
    return (request.isOrdered ? orderedSpendResult : grantResult)(row, fence !== undefined);
}

/** This function waits for its locks, so the write is never blocked. */
export async function sendInTransaction(sql: Sql, write: Write): Promise<GrantResult> {
    write.trace.fenced = write.fence !== undefined;
    const [row] = await sql.call<WriteRow>("try_grant", [jsonOf(write, 0)]);
    return resultOf(write, row as WriteRow) as GrantResult;
}
