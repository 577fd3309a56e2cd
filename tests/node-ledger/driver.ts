// What the tests need of a database library, and its form for pg. drivers.ts has the others.

import type { Ledger, QueryFunction } from "fence-client";
import pg from "pg";

import { inTransaction } from "./fixture.js";

export type Joinable = Parameters<Ledger["join"]>[0];

export interface Driver<Transaction = Joinable> {
    /** The library's object outside a transaction. */
    readonly root: Joinable;
    readonly begin: (work: (transaction: Transaction) => Promise<unknown>) => Promise<unknown>;
    /** Inserts a credit through the library's own API. */
    readonly insert: (transaction: Transaction, subject: string) => PromiseLike<unknown>;
    /** Runs a statement through the library's own API. */
    readonly run: (transaction: Transaction, text: string) => PromiseLike<unknown>;
    /** Runs `work` in the library's own nested transaction, if it has that. */
    readonly nest?: (transaction: Transaction, work: (nested: Transaction) => Promise<unknown>) => PromiseLike<unknown>;
    readonly close: () => Promise<void>;
}

export const INSERT = "INSERT INTO credit (subject) VALUES ($1)";

export function driver<Transaction extends Joinable>(typed: Driver<Transaction>): Driver {
    return typed as unknown as Driver;
}

export function onPg(connectionString: string, max?: number): Driver {
    const pool = new pg.Pool({ connectionString, max }).on("error", () => undefined);
    return driver<pg.PoolClient>({
        root: pool,
        begin: (work) => inTransaction(pool, work),
        insert: (db, subject) => db.query(INSERT, [subject]),
        run: (db, text) => db.query(text),
        close: () => pool.end(),
    });
}

/** An unknown library, which the application adapts. */
export function onFunction(connectionString: string, max?: number): Driver {
    const pool = new pg.Pool({ connectionString, max }).on("connect", (db) => db.on("error", () => undefined));
    return driver<QueryFunction>({
        root: (text: string, values: unknown[]) => pool.query(text, values),
        begin: (work) => inTransaction(pool, (db) => work((text, values) => db.query(text, values))),
        insert: (query, subject) => query(INSERT, [subject]),
        run: (query, text) => query(text, []),
        close: () => pool.end(),
    });
}
