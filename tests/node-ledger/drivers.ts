// Each driver with its default settings. Compiling and linting this file checks the inferred type of `tx.db`.

import { PrismaPg } from "@prisma/adapter-pg";
import { defineContract, postgres15, postgresDriver } from "@prisma/orm-postgres/contract-builder";
import prisma8 from "@prisma/orm-postgres/runtime";
import { drizzle as drizzleOnPg } from "drizzle-orm/node-postgres";
import { pgTable, text } from "drizzle-orm/pg-core";
import { drizzle as drizzleOnPostgresJs } from "drizzle-orm/postgres-js";
import type { Database, QueryFunction, TransactionOf } from "fence-client";
import { CompiledQuery, Kysely, PostgresDialect } from "kysely";
import pg from "pg";
import postgres from "postgres";
import postgres3 from "postgres-3";
import { PrismaPg as Prisma6Pg } from "prisma-adapter-pg-6";
import { DataSource } from "typeorm";

import { PrismaClient } from "./generated/client.js";
import { PrismaClient as Prisma6Client } from "./generated-6/client.js";

export interface Driver<D extends Database = Database> {
    readonly db: D;
    /** Runs the driver's own transaction. */
    begin(work: (transaction: Database) => Promise<unknown>): Promise<unknown>;
    /** Inserts a credit through the driver's own API. */
    insert(transaction: TransactionOf<D>, subject: string): PromiseLike<unknown>;
    close(): Promise<void>;
}

const credit = pgTable("credit", { subject: text() });
const INSERT = "INSERT INTO credit (subject) VALUES ($1)";

function driver<D extends Database>(db: D, methods: Omit<Driver<NoInfer<D>>, "db">): Driver {
    return { db, ...methods };
}

async function pgTransaction(db: pg.ClientBase, work: (db: Database) => Promise<unknown>): Promise<void> {
    await db.query("BEGIN");
    try {
        await work(db);
        await db.query("COMMIT");
    } catch (error) {
        await db.query("ROLLBACK");
        throw error;
    }
}

export const DRIVERS: Record<string, (url: string) => Driver | Promise<Driver>> = {
    "pg Pool"(url) {
        const pool = new pg.Pool({ connectionString: url });
        return driver(pool, {
            async begin(work) {
                const db = await pool.connect();
                await pgTransaction(db, work).finally(() => db.release());
            },
            insert: (db, subject) => (db satisfies pg.PoolClient).query(INSERT, [subject]),
            close: () => pool.end(),
        });
    },
    async "pg Client"(url) {
        const client = new pg.Client(url);
        await client.connect();
        return driver(client, {
            begin: (work) => pgTransaction(client, work),
            insert: (db, subject) => db.query(INSERT, [subject]),
            close: () => client.end(),
        });
    },
    "postgres.js"(url) {
        const sql = postgres(url);
        return driver(sql, {
            begin: (work) => sql.begin(work),
            insert: (db, subject) => (db satisfies postgres.TransactionSql)`INSERT INTO credit ${db({ subject })}`,
            close: () => sql.end(),
        });
    },
    "postgres.js 3"(url) {
        const sql = postgres3(url);
        return driver(sql, {
            begin: (work) => sql.begin(work),
            insert: (db, subject) => db.unsafe(INSERT, [subject]),
            // It would wait for the statement of a closed connection.
            close: () => sql.end({ timeout: 0 }),
        });
    },
    "Drizzle on pg"(url) {
        const db = drizzleOnPg(url);
        return driver(db, {
            begin: (work) => db.transaction(work),
            insert: (tx, subject) => tx.insert(credit).values({ subject }),
            close: () => db.$client.end(),
        });
    },
    "Drizzle on postgres.js"(url) {
        const db = drizzleOnPostgresJs(url);
        return driver(db, {
            begin: (work) => db.transaction(work),
            insert: (tx, subject) => tx.transaction((nested) => nested.insert(credit).values({ subject })),
            close: () => db.$client.end(),
        });
    },
    "Prisma 7"(url) {
        const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }) });
        return driver(prisma, {
            begin: (work) => prisma.$transaction(work),
            insert: (db, subject) => db.credit.create({ data: { subject } }),
            close: () => prisma.$disconnect(),
        });
    },
};

/** It leaks the connection of a failed COMMIT or ROLLBACK and then cannot disconnect, so it skips the takeover tests. */
export function prisma6(url: string): QueryDriver {
    const db = new Prisma6Client({ adapter: new Prisma6Pg({ connectionString: url }) });
    return { db, close: () => db.$disconnect() };
}

interface QueryDriver {
    readonly db: Database | QueryFunction;
    close(): Promise<void>;
}

/** The libraries on which the ledger runs only single statements. */
export const QUERY_DRIVERS: Record<string, (url: string) => QueryDriver | Promise<QueryDriver>> = {
    Kysely(url) {
        const pool = new pg.Pool({ connectionString: url }).on("connect", (client) =>
            client.on("error", () => undefined),
        );
        const db = new Kysely({ dialect: new PostgresDialect({ pool }) });
        return { db: (text, values) => db.executeQuery(CompiledQuery.raw(text, values)), close: () => db.destroy() };
    },
    async TypeORM(url) {
        const dataSource = await new DataSource({ type: "postgres", url }).initialize();
        return { db: (text, values) => dataSource.query(text, values), close: () => dataSource.destroy() };
    },
    "Prisma 8"(url) {
        const contract = defineContract({ requiredCapabilities: [...postgres15, ...postgresDriver] }, () => ({
            models: {},
        }));
        const db = prisma8({ contract, url });
        return { db, close: () => db.close() };
    },
};
