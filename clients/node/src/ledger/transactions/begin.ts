// A transaction that the application's library begins and commits, through the option `begin`.

import { startTimeout } from "../../runtime/clock.js";
import { nextTurn } from "../../runtime/timers.js";
import type { Database } from "../database/database.js";
import { NoTransactionError } from "../errors.js";
import { beginFailure, timeoutError } from "../failures.js";
import type { LedgerOptions } from "../types.js";
import { checkCommit, failedCommit } from "./commits.js";
import { JoinedLink } from "./joined.js";
import { isPostgresJs } from "./libraries.js";
import type { Transact } from "./link.js";

type Begin = NonNullable<LedgerOptions<unknown>["begin"]>;

const MISUSED = "the option begin must call its function once, and return a promise that settles after the commit";

/** One call of `begin`. The time before and after the work is limited, because the library's connection may be silent. */
class Attempt<T> {
    link: JoinedLink | undefined;
    /** Set once the library has called its function. */
    result: Promise<T> | undefined;
    /** Whether the library has been told to commit. */
    isCommitting = false;
    /** Why the ledger no longer waits for the library. */
    #end: Error | undefined;
    #expire: (() => void) | undefined;
    #stopTimeout: (() => void) | undefined;

    constructor(
        private readonly work: (link: JoinedLink) => Promise<T>,
        private readonly timeoutMs: number,
        private readonly limits: string,
    ) {}

    /** Returns the library's error, if there is one. */
    async run(begin: Begin): Promise<Error | undefined> {
        const failure = await new Promise<void>((resolve, reject) => {
            this.#expire = () => reject(timeoutError(this.timeoutMs));
            this.#stopTimeout = startTimeout(this.timeoutMs, this.#expire);
            Promise.resolve(begin((db) => this.#inside(db))).then(() => resolve(), reject);
        }).then(
            () => (this.isCommitting ? undefined : new TypeError(MISUSED)),
            (error: unknown) => error as Error,
        );
        this.#stopTimeout?.();
        this.#end = failure ?? new TypeError(MISUSED);
        if (this.link) this.link.failure ??= this.#end;
        return failure;
    }

    async #inside(db: unknown): Promise<T> {
        if (this.#end ?? this.result) throw this.#end ?? new TypeError(MISUSED);
        this.#stopTimeout?.();
        this.result = this.#adopt(db);
        // A statement of postgres.js fails just before its transaction does.
        const hasSucceeded = await this.result.then(() => true, nextTurn);
        // After its connection has closed, postgres.js 3 would send COMMIT or ROLLBACK to that connection's next user.
        if (this.#hasEnded() && isPostgresJs(db)) await new Promise(() => undefined);
        if (!this.#hasEnded()) this.#stopTimeout = startTimeout(this.timeoutMs, this.#expire as () => void);
        this.isCommitting = hasSucceeded === true;
        return this.result;
    }

    #hasEnded(): boolean {
        return this.#end !== undefined;
    }

    async #adopt(db: unknown): Promise<T> {
        this.link = await JoinedLink.adopt(db, this.timeoutMs, this.limits);
        this.link.failure ??= this.#end;
        try {
            return await this.work(this.link);
        } finally {
            this.link.failure ??= new NoTransactionError("the transaction has ended");
        }
    }
}

export function libraryTransactions(database: Database, begin: Begin, limits: string): Transact {
    const { pool } = database;
    let knownName: string | undefined;
    return async (work) => {
        const name = (knownName ??= await database.name());
        // The commit is checked on a connection of the ledger. At the server's limit, that must be open before the work.
        await pool.use(() => Promise.resolve());
        const attempt = new Attempt((link) => {
            if (link.databaseName === name) return work(link);
            // A pooler's alias can move to another database.
            knownName = undefined;
            throw new TypeError(`the option begin must use the ledger's database ${name}, not ${String(link.databaseName)}`);
        }, pool.callTimeoutMs, limits);
        const failure = await attempt.run(begin);
        if (!attempt.result) throw beginFailure(failure);
        // The work's own error comes first. The library may also have given up before the work, which needs its lease.
        const result = await attempt.result;
        const { id } = attempt.link as JoinedLink;
        if (failure) throw await failedCommit(database, id, failure);
        await checkCommit(database, id);
        return result;
    };
}
