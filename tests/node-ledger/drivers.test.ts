// The transactions of other libraries than pg, and their queries in the ledger's own transactions.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";

import { PrismaPg } from "@prisma/adapter-pg";
import { drizzle } from "drizzle-orm/node-postgres";
import { pgTable, text } from "drizzle-orm/pg-core";
import { drizzle as drizzleOnPostgresJs } from "drizzle-orm/postgres-js";
import { type LedgerOptions, type LedgerTransaction, NoTransactionError } from "fence-client";
import knex from "knex";
import { CamelCasePlugin, Kysely, PostgresDialect } from "kysely";
import pg from "pg";
import postgres3 from "postgres-3";
import { DataSource } from "typeorm";
import { addTransactionalDataSource, initializeTransactionalContext, runInTransaction } from "typeorm-transactional";

import type { Joinable } from "./driver.js";
import { testDriver } from "./driver-cases.js";
import { DRIVERS } from "./drivers.js";
import { credit, creditsOf, ledger, newId, open, pool, url, withPort } from "./fixture.js";
import { APPROVING, quest, retried, until } from "./game.js";
import { PrismaClient } from "./generated/client.js";

/** After a takeover, postgres.js 3 ends the process, and Prisma 6 keeps the connection and cannot disconnect. */
const FRAGILE = ["postgres.js 3", "Prisma 6"];

for (const [name, connect] of Object.entries(DRIVERS)) {
    testDriver(name, connect, { survivesTakeover: !FRAGILE.includes(name), showsRollback: !name.includes("postgres.js") });
}

// The transaction objects of pg, Drizzle on pg and postgres.js 3 do not know that they have ended.
for (const name of ["postgres.js", "Drizzle on postgres.js", "Prisma 6", "Prisma 7", "Knex", "Kysely", "TypeORM"]) {
    test(`${name}: an ended transaction cannot be joined while its connection runs another`, async (t) => {
        const driver = await DRIVERS[name](url, 1);
        t.after(driver.close);
        const ended: Joinable[] = [];
        await driver.begin((db) => Promise.resolve(ended.push(db)));
        await driver.begin(() => assert.rejects(ledger.join(ended[0]), NoTransactionError));
    });
}

test("Drizzle on postgres.js 3 sends nothing more in a transaction that it has given up", async (t) => {
    const sent: string[] = [];
    const sql = postgres3(url, { debug: (_, statement) => sent.push(statement) });
    t.after(() => sql.end({ timeout: 0 }));
    const db = drizzleOnPostgresJs({ client: sql as never });
    const events = new EventEmitter();
    // postgres.js 3 runs this race against the end of its connection.
    const begin = (work: (tx: unknown) => Promise<unknown>): Promise<unknown> =>
        Promise.race([db.transaction(work), once(events, "never")]);
    const call = open(t, url, { begin }).withoutLease(async () => {
        events.emit("error", new Error("closed"));
        await nextTurn();
    });
    await assert.rejects(call, /closed/);
    await nextTurn();
    await sql`SELECT 1`;
    assert.doesNotMatch(sent.join(), /rollback|commit/);
});

test("a payment is retryable if Prisma's pool is full after the charge, and is then recorded once", async (t) => {
    const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: url, max: 1 }) });
    t.after(() => prisma.$disconnect());
    const order = newId();
    let maxWait = 60_000;
    let busy: Promise<unknown> | undefined;
    const fillPool = (onFull: () => void): Promise<unknown> =>
        prisma.$transaction(
            async () => {
                maxWait = 50;
                onFull();
                await until(() => maxWait > 50);
            },
            { maxWait, timeout: 60_000 },
        );
    async function charge(): Promise<{ result: "approved"; amount: number }> {
        if (!busy) await new Promise<void>((resolve) => void (busy = fillPool(resolve)));
        return APPROVING.gateway.charge();
    }
    const checkout = open<unknown>(t, url, { begin: (work) => prisma.$transaction(work, { maxWait }) }).checkout({
        ...APPROVING,
        gateway: { ...APPROVING.gateway, charge },
        record: (tx) => credit(tx, order),
    });
    await assert.rejects(checkout.pay({ order }), { code: "P2028", retryable: true }).finally(() => (maxWait = 60_000));
    await busy;
    await retried(() => checkout.pay({ order }));
    assert.equal(await creditsOf(order), 1);
});

test("a transaction that Prisma's timeout has ended is retryable", async (t) => {
    const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }) });
    t.after(() => prisma.$disconnect());
    const begun = open<unknown>(t, url, { begin: (work) => prisma.$transaction(work, { timeout: 100 }) });
    const id = newId();
    const endless = begun.withoutLease((tx) => until(() => credit(tx, id).then(() => false)));
    await assert.rejects(endless, { code: "P2028", retryable: true });
    assert.equal(await creditsOf(id), 0);
});

test("a library's failure to begin is retryable, unless its setup is wrong", async (t) => {
    const db = knex({ client: "pg", connection: url, pool: { min: 0, max: 1 }, acquireConnectionTimeout: 5000 });
    const missing = await DRIVERS["Prisma 7"](`${url}-missing`);
    const down = await DRIVERS["Prisma 7"](withPort(url, 1));
    t.after(() => Promise.all([db.destroy(), missing.close(), down.close()]));
    const isRetryable = (begin: LedgerOptions<never>["begin"]): Promise<unknown> =>
        open(t, url, { begin })
            .withoutLease(() => assert.fail("the work ran"))
            .catch((error: unknown) => (error as { retryable?: boolean }).retryable);
    assert.equal(await db.transaction(() => isRetryable((work) => db.transaction(work as never))), true);
    assert.equal(await isRetryable(down.begin as never), true);
    assert.equal(await isRetryable(missing.begin as never), undefined);
    assert.equal(await isRetryable(() => Promise.reject(new ReferenceError("database is not defined"))), undefined);
});

const ON_TX: Record<string, (tx: LedgerTransaction, subject: string) => PromiseLike<unknown>> = {
    Drizzle: (tx, subject) =>
        drizzle({ client: tx.db as pg.PoolClient })
            .insert(pgTable("credit", { subject: text() }))
            .values({ subject }),
    Knex: (tx, subject) => knex({ client: "pg" })("credit").insert({ subject }).connection(tx.db),
    Kysely(tx, subject) {
        const db = new Kysely<{ credit: { subject: string } }>({ dialect: new PostgresDialect({ pool }) });
        const { sql, parameters } = db.insertInto("credit").values({ subject }).compile();
        return tx.query(sql, parameters);
    },
};

for (const [name, insert] of Object.entries(ON_TX)) {
    test(`${name}'s query commits or rolls back with the ledger's own transaction`, async () => {
        const id = newId();
        const undone = ledger.withoutLease(async (tx) => {
            await insert(tx, id);
            throw new Error("undo");
        });
        await assert.rejects(undone, /undo/);
        await ledger.withoutLease(async (tx) => insert(tx, id));
        assert.equal(await creditsOf(id), 1);
    });
}

test("a plugin of Kysely renames no item", async () => {
    const db = new Kysely({ dialect: new PostgresDialect({ pool }), plugins: [new CamelCasePlugin()] });
    const { player, event } = quest();
    const record = await db.transaction().execute(async (transaction) => {
        const tx = await ledger.join(transaction);
        await tx.grant({ player, event, items: { rare_gems: 5 } });
        return tx.get({ player, event });
    });
    assert.deepEqual(record?.items, { rare_gems: 5n });
});

test("a wrapper that uses its caller's transaction can be joined, but only inside one", async (t) => {
    initializeTransactionalContext();
    const dataSource = addTransactionalDataSource(await new DataSource({ type: "postgres", url }).initialize());
    t.after(() => dataSource.destroy());
    const { player, event } = quest();
    const grant = async (): Promise<unknown> => (await ledger.join(dataSource.manager)).grant(quest(player));
    await assert.rejects(grant(), NoTransactionError);
    const undone = runInTransaction(() => grant().then(() => assert.fail("undo")));
    await assert.rejects(undone, /undo/);
    assert.equal(await ledger.get({ player, event }), null);
    await runInTransaction(grant);
    assert.equal((await ledger.get({ player, event }))?.status, "granted");
});
