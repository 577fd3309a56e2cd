import { now } from "../../runtime/clock.js";
import { LedgerError } from "../errors.js";
import { autocommitFailure, functionFailure, installFailure, unconfirmed } from "../failures.js";
import type { Telemetry } from "../telemetry.js";
import type { Connection } from "./connection.js";
import { lastResult } from "./pg.js";
import type { Pool } from "./pool.js";
import { Schema, type SchemaOptions } from "./schema.js";
import { INSTALLER } from "./sql.js";
import { columnsOf, type FunctionName, type Parameter, SERVER_ID, type Sql, type Statement } from "./statements.js";

export const BEGIN = "BEGIN ISOLATION LEVEL READ COMMITTED";
const INSTALL_SETTINGS =
    "SELECT set_config('reward.schema', $1, true), set_config('client_min_messages', 'warning', true)";
const STATUS = `CASE split_part($1, ':', 1) WHEN ${SERVER_ID} THEN txid_status(split_part($1, ':', 2)::bigint) END`;
/** These functions limit their own waits for locks. */
const SELF_LIMITED = new Set<FunctionName>(["grant_many", "confirm"]);

async function autocommit(
    connection: Connection,
    { name, text }: Statement,
    values: Parameter[],
    timeoutMs: number,
): Promise<Parameter[][]> {
    try {
        return columnsOf(lastResult(await connection.commit({ name, text }, values, timeoutMs)).rows);
    } catch (error) {
        throw autocommitFailure(error);
    }
}

/** Runs the statements that commit by themselves. `callTimeoutMs` includes the wait for a connection. */
export class Database implements Sql {
    readonly schema: Schema;

    constructor(
        readonly pool: Pool,
        private readonly telemetry: Telemetry,
        private readonly options: SchemaOptions,
    ) {
        this.schema = new Schema((statement, values) => this.#send(statement, () => values), telemetry, options);
    }

    async call<Columns extends Parameter[]>(name: FunctionName, values: Parameter[]): Promise<Columns[]> {
        const statements = await this.schema.statements();
        // A session that waits for a lock does not notice that its connection has closed, so the server gives up first.
        const rows = SELF_LIMITED.has(name)
            ? this.#send(statements.get(name), () => values)
            : this.#send(statements.withLockTimeout(name), (leftMs) => [...values, String(Math.ceil(leftMs / 2))]);
        try {
            return (await rows) as Columns[];
        } catch (error) {
            throw functionFailure(error, statements.quotedSchema);
        }
    }

    /**
     * The status is `committed`, `aborted` or `in progress`, or `null` for a transaction in another run of the server.
     * `hasStandby` is whether the ledger's own commits wait for one.
     */
    async outcomeOf(transactionId: string): Promise<{ status: string | null; hasStandby: boolean }> {
        const text = `SELECT ${STATUS}, ${(await this.schema.statements()).quotedSchema}.ledger_commit_id()`;
        const [[status = null, commitId] = []] = await this.#send({ text }, () => [transactionId]);
        return { status, hasStandby: commitId !== null };
    }

    async name(): Promise<string> {
        const [[name] = []] = await this.#send({ text: "SELECT current_database()" }, () => []);
        return name as string;
    }

    /** Waits until the standby has a transaction that has committed. */
    async confirm(commitId: string): Promise<void> {
        const [[warning] = []] = await this.call("confirm", [commitId]).catch((cause: unknown) => {
            throw unconfirmed(cause);
        });
        if (warning) this.telemetry.warnOnce(new LedgerError(warning));
    }

    /** It has no time limit, because an upgrade waits for the ledger's open transactions. */
    async install(): Promise<void> {
        // This refuses an ambiguous choice. The installer repeats the search under its lock.
        await this.schema.name();
        try {
            await this.pool.use(async (connection) => {
                await connection.send(BEGIN, undefined, this.pool.callTimeoutMs);
                await connection.send(INSTALL_SETTINGS, [this.options.schema ?? ""], this.pool.callTimeoutMs);
                await connection.send(INSTALLER, undefined, Infinity);
                await connection.commit("COMMIT", undefined, Infinity);
            });
        } catch (error) {
            throw installFailure(error);
        }
        await this.schema.statements();
    }

    /** It has no time limit, because it reads every entry after an import. */
    async keepBalances(pending: "credit" | null): Promise<void> {
        const statements = await this.schema.statements();
        try {
            await this.pool.use((connection) => autocommit(connection, statements.get("keep_balances"), [pending], Infinity));
        } catch (error) {
            throw functionFailure(error, statements.quotedSchema);
        }
    }

    async useOutbox(): Promise<void> {
        const statements = await this.schema.statements();
        try {
            await this.#send(statements.get("use_outbox"), () => []);
        } catch (error) {
            throw functionFailure(error, statements.quotedSchema);
        }
    }

    #send(statement: Statement, valuesOf: (leftMs: number) => Parameter[]): Promise<Parameter[][]> {
        const deadline = now() + this.pool.callTimeoutMs;
        return this.pool.use((connection) => {
            const leftMs = Math.max(Math.ceil(deadline - now()), 1);
            return autocommit(connection, statement, valuesOf(leftMs), leftMs);
        });
    }
}
