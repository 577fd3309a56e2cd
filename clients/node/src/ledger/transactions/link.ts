// What the two kinds of transactions have in common: the ledger's own, and those of the application's libraries.

import type { Result } from "../database/pg.js";
import type { Send } from "../database/statements.js";

/** The default of `transactionTimeoutMs`. */
export const TRANSACTION_TIMEOUT_MS = 25_000;
/** The idle limit exceeds the transaction's by this much, so that a running worker reports the timeout itself. */
const IDLE_MARGIN_MS = 5000;

/** The way into one open transaction. */
export interface Link {
    /** The library's transaction object. The ledger's own transaction has none. */
    readonly db?: unknown;
    /** The transaction's id, once a statement has returned it. */
    id?: string | undefined;
    /** Set if the application's statement could be sent after a rollback, and would then commit by itself. */
    readonly hidesRollback?: boolean;
    /** Runs one of the ledger's statements, within `callTimeoutMs`. It is a `SELECT` to which a `WHERE` can be added. */
    readonly call: Send;
    /** Like `call`, for the locks at the start. They do no harm if the transaction has ended, so that is not checked. */
    readonly lock: Send;
    /** Runs the application's statement. Only the ledger's own transaction takes pg's query objects. */
    query(query: string | object, values: unknown[] | undefined): Promise<Result | Result[]>;
    /** Returns the number of rows that the application's statement has changed. */
    update(text: string, values: unknown[]): Promise<number>;
    /** False if a statement has failed. Rejects if the transaction has ended. */
    canCommit(): boolean | Promise<boolean>;
    /** Rolls back while the work is running, and makes its later statements fail. It never rejects. */
    abandon(reason: Error): void | Promise<void>;
}

/** Runs `work` in a new transaction, and commits unless it rejects. It settles only after the work has. */
export type Transact = <T>(work: (link: Link) => Promise<T>) => Promise<T>;

/**
 * Columns that limit the rest of a transaction, so that the server ends one whose client has frozen or given up.
 * The settings are local, because behind a pooler the session is shared.
 */
export function limitColumns(callTimeoutMs: number, transactionTimeoutMs: number): string {
    const idleMs = Math.max(transactionTimeoutMs, TRANSACTION_TIMEOUT_MS) + IDLE_MARGIN_MS;
    return `${lowerTo("statement_timeout", callTimeoutMs)}, ${lowerTo("idle_in_transaction_session_timeout", idleMs)}`;
}

function lowerTo(setting: string, ms: number): string {
    return `CASE WHEN current_setting('${setting}')::interval NOT BETWEEN '1 ms' AND '${ms} ms'
        THEN set_config('${setting}', '${ms}', true) END AS ${setting}`;
}
