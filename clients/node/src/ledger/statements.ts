import { createHash } from "node:crypto";

import type { Statement } from "./drivers/driver.js";

const ENTRY = "id player_id event_id item amount";

/** For each function, the types of its arguments and the columns to read. */
const FUNCTIONS = {
    take_over: ["text bigint interval boolean", "txid_current()"],
    claim_items: ["text bigint text text jsonb boolean text text boolean boolean", "outcome claim_id reversed"],
    void: ["text text text boolean", ENTRY],
    void_source: ["text text boolean", ENTRY],
    take_deliveries: ["integer", ENTRY],
    payment_start: ["text bigint text text bigint text", "outcome attempt_id status note contradicted stale_approval"],
    payment_report: ["text bigint text text text", "outcome status changed contradicted"],
    unresolved_payments: ["interval", "attempt_id order_id resource currency amount status started_at_ms"],
} as const;

export type FunctionName = keyof typeof FUNCTIONS;

/** The calls of the SQL functions in one schema. */
export class Statements {
    readonly quotedSchema: string;
    readonly #prepare: boolean;
    readonly #built: Partial<Record<FunctionName, Statement>> = {};

    constructor(schema: string, prepare: boolean) {
        this.quotedSchema = `"${schema.replaceAll('"', '""')}"`;
        this.#prepare = prepare;
    }

    get(name: FunctionName): Statement {
        return (this.#built[name] ??= this.#build(name));
    }

    #build(name: FunctionName): Statement {
        const [types, results] = FUNCTIONS[name];
        const parameters = types.split(" ").map((type, index) => `$${index + 1}::text::${type}`);
        const columns = results.split(" ").map((column) => `${column}::text`);
        const text = `SELECT ${columns.join(", ")} FROM ${this.quotedSchema}.ledger_${name}(${parameters.join(", ")})`;
        // Ledgers in different schemas may share a connection.
        const hash = createHash("sha256").update(text).digest("hex").slice(0, 16);
        return { text, name: this.#prepare ? `ledger_${name}_${hash}` : undefined };
    }
}
