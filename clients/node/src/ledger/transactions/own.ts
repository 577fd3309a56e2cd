// A transaction on one of the ledger's own connections.

import type { Connection } from "../database/connection.js";
import { BEGIN, type Database } from "../database/database.js";
import { lastResult, type Result } from "../database/pg.js";
import { columnsOf, type Send } from "../database/statements.js";
import { LedgerError, RolledBackError } from "../errors.js";
import { failedCommit } from "./commits.js";
import type { Link, Transact } from "./link.js";

/** The server's own timeout gets this long to arrive, because it keeps the connection and proves the rollback. */
const REPLY_MS = 1000;
/** Only a warning reports that the commit's wait for a standby was canceled. */
const HEAR_WARNINGS = `CASE current_setting('client_min_messages')
    WHEN 'error' THEN set_config('client_min_messages', 'warning', true) END`;
/** A commit evaluates every open cursor `WITH HOLD`, and this one then fails. So the work cannot commit half of itself. */
const GUARD = "DECLARE ledger_guard CURSOR WITH HOLD FOR SELECT current_setting('only_the_ledger_may_commit')";
/** If the work changed these for its session, later calls would skip the standby, or reach another tenant's wallet. */
const SETTINGS = `SELECT concat_ws(' ', current_setting('synchronous_commit'), current_setting('search_path'), current_user)
    AS settings`;
const COMMIT = `${SETTINGS}; CLOSE ledger_guard; COMMIT`;
const ENDED =
    "the transaction was rolled back, because the work sent COMMIT or ROLLBACK, as a helper with its own transaction does; " +
    "remove those statements, or set the option begin for an ORM's nested transactions";

class OwnLink implements Link {
    id: string | undefined;
    /** Statements are sent one by one, so that none follows the one that has ended the transaction. */
    #last: Promise<unknown> = Promise.resolve();

    constructor(
        private readonly connection: Connection,
        private readonly release: () => void,
        private readonly timeoutMs: number,
    ) {}

    readonly call: Send = async ({ name, text }, values) =>
        columnsOf(lastResult(await this.query({ name, text }, values)).rows);

    readonly lock = this.call;

    query(query: string | object, values: unknown[] | undefined): Promise<Result | Result[]> {
        const reply = this.#last.then(() => this.#send(query, values));
        this.#last = reply.catch(() => undefined);
        return reply;
    }

    async update(text: string, values: unknown[]): Promise<number> {
        return lastResult(await this.query(text, values)).rowCount ?? 0;
    }

    canCommit(): boolean {
        if (this.connection.failure) throw this.connection.failure;
        this.#checkOpen();
        return this.connection.status === "T";
    }

    abandon(reason: Error): void {
        this.connection.close(reason);
        this.release();
    }

    /** If this fails, the pool closes the connection, which also rolls back. */
    async rollBack(): Promise<void> {
        await this.#last;
        if (this.connection.status === "I") return;
        await this.connection.send("ROLLBACK", undefined, this.timeoutMs).catch(() => undefined);
    }

    async #send(query: string | object, values: unknown[] | undefined): Promise<Result | Result[]> {
        this.#checkOpen();
        try {
            return await this.connection.send(query, values, this.timeoutMs + REPLY_MS);
        } finally {
            this.#checkOpen();
        }
    }

    #checkOpen(): void {
        if (this.connection.status === "I") throw new RolledBackError(ENDED);
    }
}

function settingsIn(reply: Result | Result[]): unknown {
    return [reply].flat().find(({ rows }) => rows[0]?.settings)?.rows[0]?.settings;
}

/** Only a read after the commit tells a change for the session from one for the transaction. */
async function closeUnlessRestored(connection: Connection, settings: unknown, timeoutMs: number): Promise<void> {
    const current = await connection.send(SETTINGS, undefined, timeoutMs).then(settingsIn, () => undefined);
    if (current !== settings) connection.close(new LedgerError("the work has changed the session's settings"));
}

export function ownTransactions(database: Database, limits: string): Transact {
    const { pool } = database;
    const timeoutMs = pool.callTimeoutMs;
    const begin = `${BEGIN}; SELECT ${limits}, ${HEAR_WARNINGS}; ${SETTINGS}; ${GUARD}`;
    return async (work) => {
        let committing: Link | undefined;
        try {
            return await pool.use(async (connection, release) => {
                const settings = settingsIn(await connection.send(begin, undefined, timeoutMs));
                const link = new OwnLink(connection, release, timeoutMs);
                const result = await work(link).catch(async (error: unknown) => {
                    await link.rollBack();
                    throw error;
                });
                committing = link;
                const atCommit = settingsIn(await connection.commit(COMMIT, undefined, timeoutMs));
                if (atCommit !== settings) await closeUnlessRestored(connection, settings, timeoutMs);
                return result;
            });
        } catch (error) {
            throw committing ? await failedCommit(database, committing.id, error) : error;
        }
    };
}
