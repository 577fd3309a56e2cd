import { startTimeout } from "../../runtime/clock.js";
import type { Result } from "../database/pg.js";
import { columnsOf, type Send, type Statement, TRANSACTION_ID } from "../database/statements.js";
import { NoTransactionError } from "../errors.js";
import { isAbortedTransaction, timeoutError } from "../failures.js";
import { type Library, libraryOf, NO_TRANSACTION } from "./libraries.js";
import type { Link } from "./link.js";

const READ_ID: Statement = { text: `SELECT ${TRANSACTION_ID}` };
const FAIL = "SELECT current_setting('the_transaction_has_timed_out')";
const HAS_WRITTEN =
    "the option begin must start a new transaction, but this one has already written; " +
    "to use a transaction that is open, call ledger.join";

/** The end of the application's last statement on each connection. */
const lastStatements = new WeakMap<Library, Promise<void>>();
const ignore = (): void => undefined;

/** A transaction of the application's library. It can end at any time, so its id is checked for each statement. */
export class JoinedLink implements Link {
    id = "";
    /** Known only for a transaction of the option `begin`. */
    databaseName: string | undefined;
    /** Never set under the option `begin`, where the ledger stops sending before the library rolls back. */
    hidesRollback = false;
    /** Once set, nothing more is sent. */
    failure: Error | undefined;

    private constructor(
        readonly db: unknown,
        private readonly library: Library,
        private readonly timeoutMs: number,
        private readonly limits = "",
    ) {}

    /** For a transaction that the application commits. */
    static async join(db: unknown, timeoutMs: number): Promise<JoinedLink> {
        const link = new JoinedLink(db, await libraryOf(db), timeoutMs);
        link.hidesRollback = link.library.hidesRollback ?? false;
        [link.id] = await link.#row(READ_ID);
        return link;
    }

    /** For a transaction that the option `begin` has started. */
    static async adopt(db: unknown, timeoutMs: number, limits: string): Promise<JoinedLink> {
        const link = new JoinedLink(db, await libraryOf(db), timeoutMs, limits);
        const text = `SELECT txid_current_if_assigned()::text, ${TRANSACTION_ID}, current_database()::text, ${limits}`;
        const [earlierId, id, databaseName] = await link.#row({ text });
        if (earlierId) throw new TypeError(HAS_WRITTEN);
        link.id = id;
        link.databaseName = databaseName;
        return link;
    }

    /**
     * The statement checks the id itself, because the library could send its ROLLBACK after a separate check. PostgreSQL
     * tests a condition without columns before it runs the function. An error would abort the connection's next transaction.
     */
    readonly call: Send = async ({ name, text }, values) => {
        const condition = `${TRANSACTION_ID} = $${values.length + 1}::text`;
        const guarded = { name: name && `${name}_joined`, text: `${text} WHERE ${condition}` };
        const rows = await this.#inTime(guarded, [...values, this.id]);
        if (rows.length === 0) await this.#checkOpen();
        return rows;
    };

    readonly lock: Send = (statement, values) => this.#inTime(statement, values);

    query(text: string, values: unknown[] = []): Promise<Result> {
        return this.#ifOpen(() => this.library.query({ text }, values));
    }

    update(text: string, values: unknown[]): Promise<number> {
        return this.#ifOpen(async () => {
            if (this.library.update) return this.library.update(text, values);
            return (await this.library.query({ text }, values)).rowCount ?? 0;
        });
    }

    async canCommit(): Promise<boolean> {
        try {
            await this.#checkOpen();
            return true;
        } catch (error) {
            if (isAbortedTransaction(error)) return false;
            throw error;
        }
    }

    /**
     * The library cannot roll back yet: some would then run the work's later statements in autocommit mode, or in the
     * connection's next transaction. So the connection is closed, or stays with the work in a new transaction that has failed.
     */
    async abandon(reason: Error): Promise<void> {
        if (this.failure) return;
        this.failure = reason;
        await (this.library.discard?.() ?? this.#replaceTransaction()).catch(ignore);
    }

    /** The new transaction fails in a savepoint, because the failure would otherwise undo its idle limit. */
    async #replaceTransaction(): Promise<void> {
        for (const text of ["ROLLBACK AND CHAIN", `SELECT ${this.limits}`, "SAVEPOINT ledger_timeout", FAIL]) {
            await this.library.query({ text }, []);
        }
    }

    /**
     * For the application's statement, which must directly follow a check: anything between them could be a ROLLBACK.
     * Statements take turns, because their checks would otherwise keep coming between each other.
     */
    #ifOpen<T>(send: () => Promise<T>): Promise<T> {
        const reply = Promise.resolve(lastStatements.get(this.library)).then(async () => {
            do await this.#checkOpen();
            while (this.library.isBusy?.());
            if (this.failure) throw this.failure;
            return send();
        });
        lastStatements.set(this.library, reply.then(ignore, ignore));
        return reply;
    }

    /** Outside a transaction, each statement has another id. */
    async #checkOpen(): Promise<void> {
        const [id] = await this.#row(READ_ID);
        if (id !== this.id) throw new NoTransactionError(NO_TRANSACTION);
    }

    async #row(statement: Statement): Promise<[string, string, string?]> {
        const [row] = await this.#inTime(statement, []);
        return row as [string, string, string?];
    }

    readonly #inTime: Send = (statement, values) =>
        new Promise((resolve, reject) => {
            if (this.failure) throw this.failure;
            const stopTimeout = startTimeout(this.timeoutMs, () => reject((this.failure ??= timeoutError(this.timeoutMs))));
            const rows = this.library.query(statement, values).then((result) => columnsOf(result.rows));
            rows.finally(stopTimeout).then(resolve, reject);
        });
}
