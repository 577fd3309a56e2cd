import { LedgerError, SchemaError } from "../errors.js";
import { functionFailure, ISOLATION_REMEDY } from "../failures.js";
import type { Telemetry } from "../telemetry.js";
import type { LedgerOptions } from "../types.js";
import { FIND_LEDGER } from "./sql.js";
import { type Send, type Statement, Statements } from "./statements.js";

export const DEFAULT_SCHEMA = "ledger";
/** The version of the SQL functions that this client calls. */
const INTERFACE_VERSION = "2";
const FIND: Statement = {
    text: `SELECT schema, installed::text, to_json(others)::text AS others, ambiguous::text, warning
        FROM (${FIND_LEDGER}) AS found`,
};

export type SchemaOptions = Pick<LedgerOptions, "schema" | "prepare">;

interface Choice {
    readonly schema: string | null;
    readonly isInstalled: boolean;
    /** The other schemas that have a ledger. */
    readonly others: string[];
    readonly isAmbiguous: boolean;
    readonly warning: string | null;
}

async function choose(send: Send): Promise<Choice> {
    const [[schema = null, installed, json, ambiguous, warning = null] = []] = await send(FIND, ["", ""]);
    const others = JSON.parse(json as string) as string[];
    const isInstalled = installed === "true";
    // Clients up to 0.8.0 used these ledgers on any search path. Leaving one silently would grant its claims again.
    const leavesDefault = others.includes(DEFAULT_SCHEMA) || (!isInstalled && others.includes("public"));
    return { schema, isInstalled, others, isAmbiguous: ambiguous === "true" || leavesDefault, warning };
}

/** Selects the ledger's schema, and checks it once. */
export class Schema {
    #checked: Statements | undefined;
    #checking: Promise<Statements> | undefined;
    /** What a transaction of the application has found, before the ledger's own connection has looked. */
    #joined: Statements | undefined;

    /** @param send Uses the ledger's own connections. */
    constructor(
        private readonly send: Send,
        private readonly telemetry: Telemetry,
        private readonly options: SchemaOptions,
    ) {}

    /** The ledger need not be installed. */
    async name(): Promise<string> {
        const known = this.options.schema ?? this.#checked?.schema;
        if (known !== undefined) return known;
        const { schema, others, isAmbiguous, warning } = await choose(this.send);
        if (schema === null) throw new SchemaError("the search path has no usable schema; set the option schema");
        if (isAmbiguous) {
            throw new SchemaError(
                `the search path selects schema ${schema}, but the database has a ledger in ${others.join(", ")}, ` +
                    "and each could grant the same claim; name the right one in the option schema",
            );
        }
        if (warning !== null) this.telemetry.warnOnce(new LedgerError(warning));
        return schema;
    }

    statements(): Statements | Promise<Statements> {
        if (this.#checked) return this.#checked;
        return (this.#checking ??= this.name()
            .then(async (schema) => (this.#checked = await this.#check(this.send, schema)))
            .finally(() => (this.#checking = undefined)));
    }

    /** For a transaction of the application. That may hold the last connection that a server or a pooler allows. */
    async statementsIn(send: Send): Promise<Statements> {
        const known = this.#checked ?? this.#joined;
        if (known) return known;
        const schema = this.options.schema ?? onlyLedger(await choose(send));
        return schema === null ? this.statements() : (this.#joined = await this.#check(send, schema));
    }

    /** Refuses an older schema, and warns of the server's settings. */
    async #check(send: Send, schema: string): Promise<Statements> {
        const statements = new Statements(schema, this.options.prepare);
        try {
            const [[level] = []] = await send(statements.get("check_schema"), [INTERFACE_VERSION]);
            const warnings = (await send(statements.get("replication_warnings"), [])).flat();
            if (!level?.startsWith("read")) {
                warnings.push(`the ledger needs READ COMMITTED, not your default (${String(level)}); ${ISOLATION_REMEDY}`);
            }
            for (const warning of warnings) this.telemetry.warnOnce(new LedgerError(warning as string));
        } catch (error) {
            throw functionFailure(error, statements.quotedSchema);
        }
        return statements;
    }
}

/** Among several ledgers, the search path of the ledger's own connections decides. */
function onlyLedger({ schema, isInstalled, others }: Choice): string | null {
    return isInstalled && others.length === 0 ? schema : null;
}
