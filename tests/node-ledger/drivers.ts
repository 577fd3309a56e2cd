// The other libraries' own transactions. Compiling this file checks that `ledger.join` takes their types.

import { PrismaPg } from "@prisma/adapter-pg";
import { drizzle as drizzleOnPg } from "drizzle-orm/node-postgres";
import { pgTable, text } from "drizzle-orm/pg-core";
import { drizzle as drizzleOnPostgresJs } from "drizzle-orm/postgres-js";
import knex, { type Knex } from "knex";
import { CompiledQuery, Kysely, PostgresDialect } from "kysely";
import pg from "pg";
import postgres from "postgres";
import postgres3 from "postgres-3";
import { PrismaPg as Prisma6Pg } from "prisma-adapter-pg-6";
import { DataSource } from "typeorm";

import { type Driver, driver, INSERT } from "./driver.js";
import { type Prisma, PrismaClient } from "./generated/client.js";
import { PrismaClient as Prisma6Client } from "./generated-6/client.js";

const credit = pgTable("credit", { subject: text() });
const PRISMA_LIMITS = { maxWait: 30_000, timeout: 30_000 };

export const DRIVERS: Record<string, (url: string, max?: number) => Driver | Promise<Driver>> = {
    "postgres.js"(url, max = 10) {
        const sql = postgres(url, { max, prepare: false });
        return driver<postgres.TransactionSql>({
            root: sql,
            begin: (work) => sql.begin(work),
            insert: (tx, subject) => tx`INSERT INTO credit ${tx({ subject })}`,
            run: (tx, text) => tx.unsafe(text),
            nest: (tx, work) => tx.savepoint(work),
            close: () => sql.end({ timeout: 0 }),
        });
    },
    "postgres.js 3"(url, max = 10) {
        const sql = postgres3(url, { max, prepare: false });
        return driver<postgres3.TransactionSql>({
            root: sql,
            begin: (work) => sql.begin(work),
            insert: (tx, subject) => tx.unsafe(INSERT, [subject]),
            run: (tx, text) => tx.unsafe(text),
            nest: (tx, work) => tx.savepoint(work),
            close: () => sql.end({ timeout: 0 }),
        });
    },
    "Drizzle on pg"(connectionString, max) {
        const db = drizzleOnPg({ client: new pg.Pool({ connectionString, max }) });
        return driver<Parameters<Parameters<typeof db.transaction>[0]>[0]>({
            root: db,
            begin: (work) => db.transaction(work),
            insert: (tx, subject) => tx.transaction((nested) => nested.insert(credit).values({ subject })),
            run: (tx, text) => tx.execute(text),
            nest: (tx, work) => tx.transaction(work),
            close: () => db.$client.end(),
        });
    },
    "Drizzle on postgres.js"(url, max = 10) {
        const db = drizzleOnPostgresJs({ client: postgres(url, { max, prepare: false }) });
        return driver<Parameters<Parameters<typeof db.transaction>[0]>[0]>({
            root: db,
            begin: (work) => db.transaction(work),
            insert: (tx, subject) => tx.insert(credit).values({ subject }),
            run: (tx, text) => tx.execute(text),
            nest: (tx, work) => tx.transaction(work),
            close: () => db.$client.end({ timeout: 0 }),
        });
    },
    "Prisma 6"(connectionString, max) {
        const prisma = new Prisma6Client({ adapter: new Prisma6Pg({ connectionString, max }) });
        return driver<Pick<Prisma6Client, "credit" | "$queryRawUnsafe">>({
            root: prisma,
            begin: (work) => prisma.$transaction(work, PRISMA_LIMITS),
            insert: (tx, subject) => tx.credit.create({ data: { subject } }),
            run: (tx, text) => tx.$queryRawUnsafe(text),
            close: () => prisma.$disconnect(),
        });
    },
    "Prisma 7"(connectionString, max) {
        const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString, max }) });
        return driver<Prisma.TransactionClient>({
            root: prisma,
            begin: (work) => prisma.$transaction(work, PRISMA_LIMITS),
            insert: (tx, subject) => tx.credit.create({ data: { subject } }),
            run: (tx, text) => tx.$queryRawUnsafe(text),
            nest: (tx, work) => tx.$transaction(work),
            close: () => prisma.$disconnect(),
        });
    },
    Knex(connection, max = 10) {
        const db = knex({ client: "pg", connection, pool: { min: 0, max } });
        return driver<Knex.Transaction>({
            root: db,
            begin: (work) => db.transaction(work),
            insert: (tx, subject) => tx("credit").insert({ subject }),
            run: (tx, text) => tx.raw(text),
            nest: (tx, work) => tx.transaction(work),
            close: () => db.destroy(),
        });
    },
    Kysely(connectionString, max) {
        // Without the listener, the end of a session would end the process.
        const pool = new pg.Pool({ connectionString, max }).on("connect", (db) => db.on("error", () => undefined));
        const db = new Kysely<{ credit: { subject: string } }>({ dialect: new PostgresDialect({ pool }) });
        return driver<typeof db>({
            root: db,
            begin: (work) => db.transaction().execute(work),
            insert: (tx, subject) => tx.insertInto("credit").values({ subject }).execute(),
            run: (tx, text) => tx.executeQuery(CompiledQuery.raw(text)),
            close: () => db.destroy(),
        });
    },
    async TypeORM(url, poolSize) {
        const dataSource = await new DataSource({ type: "postgres", url, poolSize }).initialize();
        return driver<DataSource["manager"]>({
            root: dataSource.manager,
            begin: (work) => dataSource.transaction(work),
            insert: (manager, subject) => manager.query(INSERT, [subject]),
            run: (manager, text) => manager.query(text),
            nest: (manager, work) => manager.transaction(work),
            close: () => dataSource.destroy(),
        });
    },
};
