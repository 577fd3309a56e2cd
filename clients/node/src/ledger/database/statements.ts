// The text of the ledger's statements. Their parameters and columns are all text, which no driver converts.

import { createHash } from "node:crypto";

export type Parameter = string | null;

export interface Statement {
    readonly text: string;
    /** Set if the statement may be prepared. */
    readonly name?: string | undefined;
}

/** Runs a statement, and returns its rows. Columns are read by position, because a driver may rename them. */
export type Send = (statement: Statement, values: Parameter[]) => Promise<Parameter[][]>;

/** Calls the ledger's functions, in a transaction or outside one. */
export interface Sql {
    call<Columns extends Parameter[]>(name: FunctionName, values: Parameter[]): Promise<Columns[]>;
}

/** Identifies this run of the server. */
export const SERVER_ID = "(date_part('epoch', pg_postmaster_start_time()) * 1000000)::bigint::text";
/** Identifies the current transaction, in the format of `ledger_commit_id`. */
export const TRANSACTION_ID = `concat(${SERVER_ID}, ':', txid_current())`;

const REFUSAL = ["error_code", "error_message", "error_constraint"];
const GRANT = ["outcome", "claim_id", "delivery", "balances", ...REFUSAL, "takeovers"];

/** For each function, the types of its arguments and the columns to read. */
const FUNCTIONS = {
    grant_many: ["jsonb", GRANT],
    try_grant: ["jsonb", GRANT],
    call: ["jsonb", ["ledger_call"]],
    keep_balances: ["text", ["changed"]],
    use_outbox: ["", ["changed"]],
    take_over: ["text bigint interval boolean", [TRANSACTION_ID, "current_setting('reward.takeovers', true)"]],
    lock_player: ["text", [TRANSACTION_ID]],
    payment_step: ["text bigint jsonb", ["step", "outcome", "payment"]],
    payment_close: ["text text", ["closed"]],
    order_payments: ["text text", ["payment"]],
    open_payments: ["interval", ["payment"]],
    due_payments: ["interval", ["payment"]],
    commit_id: ["", ["ledger_commit_id"]],
    confirm: ["text", ["warning"]],
    check_schema: ["integer", ["current_setting('default_transaction_isolation')"]],
    replication_warnings: ["", ["warning"]],
} as const;

export type FunctionName = keyof typeof FUNCTIONS;

export function columnsOf(rows: readonly object[]): Parameter[][] {
    return rows.map((row) => Object.values(row) as Parameter[]);
}

/** The calls of the SQL functions in one schema. */
export class Statements {
    readonly quotedSchema: string;
    readonly #built: Partial<Record<FunctionName, Statement>> = {};
    readonly #limited: Partial<Record<FunctionName, Statement>> = {};

    constructor(
        readonly schema: string,
        private readonly prepare: boolean | undefined,
    ) {
        this.quotedSchema = `"${schema.replaceAll('"', '""')}"`;
    }

    get(name: FunctionName): Statement {
        return (this.#built[name] ??= this.#select(name, this.#call(name, parametersOf(name))));
    }

    /** Takes a `lock_timeout` for this statement alone as one more parameter. */
    withLockTimeout(name: FunctionName): Statement {
        return (this.#limited[name] ??= this.#buildLimited(name));
    }

    /** The call takes an argument from the subquery, so it runs later. PostgreSQL never omits a volatile function. */
    #buildLimited(name: FunctionName): Statement {
        const [first = "NULL", ...rest] = parametersOf(name);
        const limit = `set_config('lock_timeout', $${rest.length + 2}::text, true)`;
        const before = `SELECT saved, ${first} AS argument, ${limit} FROM current_setting('lock_timeout') saved`;
        const from = `(${before}) limited, ${this.#call(name, ["argument", ...rest])}`;
        return this.#select(name, from, "set_config('lock_timeout', saved, true)");
    }

    #call(name: FunctionName, parameters: string[]): string {
        return `${this.quotedSchema}.ledger_${name}(${parameters.join(", ")})`;
    }

    #select(name: FunctionName, from: string, ...extras: string[]): Statement {
        const columns = [...FUNCTIONS[name][1], ...extras].map((column) => `${column}::text`);
        const text = `SELECT ${columns.join(", ")} FROM ${from}`;
        // Ledgers in different schemas may join the same connection.
        const hash = createHash("sha256").update(text).digest("hex").slice(0, 16);
        return { text, name: this.prepare ? `ledger_${name}_${hash}` : undefined };
    }
}

function parametersOf(name: FunctionName): string[] {
    return (FUNCTIONS[name][0].match(/\w+/g) ?? []).map((type, index) => `$${index + 1}::text::${type}`);
}
