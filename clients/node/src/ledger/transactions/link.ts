// What the two kinds of transactions have in common: the ledger's own, and those of the application's libraries.

import type { Result } from "../database/pg.js";
import type { Send } from "../database/statements.js";

/** How long a transaction may be idle, and how long the queue of transactions may make no progress. */
export const IDLE_MS_MAX = 30_000;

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
}

/** Runs `work` in a new transaction, and commits unless it rejects. It settles only after the work has. */
export type Transact = <T>(work: (link: Link) => Promise<T>) => Promise<T>;

/**
 * Columns that limit the rest of a transaction, so that the server ends one whose client has frozen or given up.
 * The settings are local, because behind a pooler the session is shared.
 */
export function limitColumns(callTimeoutMs: number): string {
    return `CASE WHEN current_setting('statement_timeout')::interval NOT BETWEEN '1 ms' AND '${callTimeoutMs} ms'
            THEN set_config('statement_timeout', '${callTimeoutMs}', true) END AS statement,
        CASE WHEN current_setting('idle_in_transaction_session_timeout') = '0'
                AND coalesce(current_setting('transaction_timeout', true), '0') = '0'
            THEN set_config('idle_in_transaction_session_timeout', '${IDLE_MS_MAX}', true) END AS idle`;
}
