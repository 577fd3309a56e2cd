// Runs a statement on any library's transaction object. Shapes are recognized, so the package depends on no library.

import type { Result } from "../database/pg.js";
import type { Statement } from "../database/statements.js";
import { NoTransactionError } from "../errors.js";
import type { QueryFunction } from "../types.js";

export const NO_TRANSACTION =
    "no transaction is open; pass the library's transaction object, or a connection after its BEGIN";

type Row = Result["rows"][number];
type Rows = Row[] & { count?: number | null };

export interface Library {
    query(statement: Statement, values: unknown[]): Promise<Result>;
    /** For a library whose `query` does not count the changed rows. */
    update?(text: string, values: unknown[]): Promise<number>;
    /** Whether the connection is running a statement. It is for a library that does not refuse one after its ROLLBACK. */
    isBusy?(): boolean;
    /** Set if the library may neither refuse a statement after its ROLLBACK, nor show that it has sent one. */
    readonly hidesRollback?: boolean;
    /** Closes the connection, and frees its place in the pool. It is for a library that cannot outlive its savepoints. */
    discard?(): Promise<unknown>;
}

/** Each library has some of these members. Only a pool has those that are `unknown`. */
interface Shapes {
    // Prisma
    $queryRawUnsafe(text: string, ...values: unknown[]): Promise<Row[]>;
    $executeRawUnsafe(text: string, ...values: unknown[]): Promise<number>;
    $connect: unknown;
    // postgres.js
    unsafe(text: string, values: unknown[], options: { prepare: boolean }): Promise<Rows>;
    end: unknown;
    // Drizzle
    session: { client: unknown };
    // Kysely and Knex
    isTransaction?: boolean;
    isCompleted(): boolean;
    withoutPlugins(): { executeQuery(query: object): Promise<{ rows: Row[]; numAffectedRows?: bigint }> };
    client: { acquireConnection(): Promise<unknown> };
    // TypeORM
    queryRunner?: unknown;
    isTransactionActive: boolean;
    connect(): Promise<unknown>;
    release(): Promise<void>;
    // pg
    query(query: string | Statement, values: unknown[]): Promise<unknown>;
    on?(event: "error", listener: () => void): unknown;
    readyForQuery?: boolean;
    totalCount: unknown;
}

const pgClients = new WeakMap<object, Library>();

function resultOf(reply: unknown): Result {
    if (Array.isArray(reply)) return { rows: [...(reply as Rows)], rowCount: (reply as Rows).count ?? null };
    if (Array.isArray((reply as Partial<Result> | undefined)?.rows)) return reply as Result;
    throw new TypeError("the query function must return an array of rows, or an object with that array as rows");
}

function prisma(tx: Shapes): Library {
    return {
        query: async ({ text }, values) => resultOf(await tx.$queryRawUnsafe(text, ...values)),
        update: async (text, values) => await tx.$executeRawUnsafe(text, ...values),
    };
}

/** Version 4 refuses a statement after the rollback, but looks the same as version 3. */
function postgresJs(sql: Shapes): Library {
    return {
        hidesRollback: true,
        query: async ({ name, text }, values) => resultOf(await sql.unsafe(text, values, { prepare: Boolean(name) })),
    };
}

/** A plugin could rename the items in a result. */
function kysely(trx: Shapes): Library {
    const db = trx.withoutPlugins();
    return {
        async query({ text }, parameters) {
            const query = { kind: "RawNode", sqlFragments: [text], parameters: [] };
            const { rows, numAffectedRows } = await db.executeQuery({ sql: text, parameters, query, queryId: {} });
            return { rows, rowCount: Number(numAffectedRows ?? 0) };
        },
    };
}

function pg(client: Shapes): Library {
    const known = pgClients.get(client);
    if (known) return known;
    // A takeover ends the session, which pg reports as an event. That ends the process unless it has a listener.
    client.on?.("error", () => undefined);
    const library: Library = {
        async query({ name, text }, values) {
            const reply = await client.query(name ? { name, text } : text, values);
            // Text with several statements has a result for each.
            return resultOf(Array.isArray(reply) && client.on ? reply.at(-1) : reply);
        },
        isBusy: () => client.readyForQuery === false,
    };
    pgClients.set(client, library);
    return library;
}

/** If a nested transaction has lost its savepoint, TypeORM never sends ROLLBACK, and pools the connection in its transaction. */
async function typeOrm(runner: Shapes): Promise<Library> {
    const client = (await runner.connect()) as Shapes & { end(): Promise<void> };
    const library = pg(client);
    library.discard = () => Promise.all([client.end(), runner.release()]);
    return library;
}

/** Also true for Drizzle on postgres.js. */
export function isPostgresJs(transaction: unknown): boolean {
    const client = (transaction as Partial<Shapes> | undefined)?.session?.client ?? transaction;
    return typeof client === "function" && "unsafe" in client;
}

export async function libraryOf(transaction: unknown): Promise<Library> {
    const db = transaction as Shapes;
    const has = (key: string): boolean => (transaction as Record<string, unknown> | undefined)?.[key] !== undefined;
    const open = (isOpen: unknown): Shapes => {
        if (!isOpen) throw new NoTransactionError(NO_TRANSACTION);
        return db;
    };
    // Prisma comes first, because its models may have any of the other names.
    if (has("$queryRawUnsafe")) return prisma(open(!has("$connect")));
    if (has("unsafe")) return postgresJs(open(!has("end")));
    if (has("session") && has("dialect")) return libraryOf(db.session.client);
    if (has("withoutPlugins")) return kysely(open(db.isTransaction));
    if (has("raw") && has("client")) {
        return libraryOf(await open(db.isTransaction && !db.isCompleted()).client.acquireConnection());
    }
    if (has("getRepository")) return libraryOf(open(db.queryRunner).queryRunner);
    if (has("isTransactionActive")) return typeOrm(open(db.isTransactionActive));
    if (has("query") && !has("orm")) return pg(open(!has("totalCount")));
    if (typeof transaction === "function") {
        const query = transaction as QueryFunction;
        return {
            hidesRollback: true,
            query: async ({ text }, values) => resultOf(await query(text, values as (string | null)[])),
        };
    }
    throw new TypeError(
        "the transaction must be one of pg, postgres.js, Drizzle, Prisma 6 or 7, Knex, Kysely or TypeORM, " +
            "or a function that runs a query in it",
    );
}
