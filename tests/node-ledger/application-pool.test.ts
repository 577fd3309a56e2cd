// Whatever the application does to its own connections, the ledger reports the truth, and leaves them alone.

import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";

import { PrismaPg } from "@prisma/adapter-pg";
import type { LedgerTransaction } from "fence-client";
import { CompiledQuery, Kysely, PostgresDialect } from "kysely";
import pg from "pg";
import postgres from "postgres";
import postgres3 from "postgres-3";
import { DataSource } from "typeorm";

import { INSERT, onPg } from "./driver.js";
import { credit, creditsOf, newId, open, url } from "./fixture.js";
import { createGame, fee, goldOf, newPlayers, quest, sessionsOf, tally, until } from "./game.js";
import { PrismaClient } from "./generated/client.js";

type Query = (text: string, values?: unknown[]) => Promise<unknown>;

const game = await createGame();

function applicationPool(t: TestContext): pg.Pool {
    const pool = new pg.Pool({ connectionString: game.url });
    t.after(() => pool.end());
    return pool;
}

/** Each sends a statement on a pooled connection, and then releases that. */
const LIBRARIES: Record<string, (t: TestContext) => Query | Promise<Query>> = {
    async TypeORM(t) {
        const dataSource = await new DataSource({ type: "postgres", url: game.url }).initialize();
        t.after(() => dataSource.destroy());
        return (text, values) => dataSource.query(text, values);
    },
    Kysely(t) {
        const db = new Kysely({ dialect: new PostgresDialect({ pool: applicationPool(t) }) });
        return (text, values) => db.executeQuery(CompiledQuery.raw(text, values));
    },
    "a wrapper"(t) {
        const pool = applicationPool(t);
        return (text, values) => pool.query(text, values);
    },
};

for (const [name, connect] of Object.entries(LIBRARIES)) {
    test(`${name}: grants are paid after a handler releases its connection inside a transaction`, async (t) => {
        const application = await connect(t);
        const ledger = open(t, game.url);
        await application("BEGIN");
        const players = newPlayers(20);
        for (const player of players) assert.equal((await ledger.grant(quest(player))).outcome, "applied");
        assert.equal(await goldOf(game, ...players), 20 * 500);
    });
}

test("a script's BEGIN, order and COMMIT on its pool survive a grant between them", async (t) => {
    const application = applicationPool(t);
    const ledger = open(t, game.url);
    const player = newId();
    await application.query("BEGIN");
    await application.query(INSERT, [player]);
    await ledger.grant(quest(player));
    await application.query("COMMIT");
    assert.deepEqual([await goldOf(game, player), await creditsOf(player, game.pool)], [500, 1]);
});

/** The player has 500 gold, and has paid the fee of 50 exactly if it has an entry. */
async function assertWhole(t: TestContext, enter: (player: string) => Promise<unknown>): Promise<void> {
    const player = newId();
    await open(t, game.url, {}, null).grant(quest(player));
    const [{ status }] = await Promise.allSettled([enter(player)]);
    const found = [await goldOf(game, player), await creditsOf(player, game.pool)];
    assert.deepEqual(found, status === "fulfilled" ? [450, 1] : [500, 0]);
}

test("a helper's late ROLLBACK on a released client does not split a fee from its entry", async (t) => {
    const application = applicationPool(t);
    const ledger = open(t, game.url);
    const released = await application.connect();
    released.release();
    await assertWhole(t, (player) =>
        ledger.playerTransaction(player, async (tx) => {
            await tx.spend(fee(player));
            await released.query("ROLLBACK");
            await credit(tx, player);
        }),
    );
});

test("the option begin cannot pay into the ledger of another database", async (t) => {
    const [driver, player] = [onPg(game.url), newId()];
    t.after(driver.close);
    const ledger = open(t, url, { begin: driver.begin });
    const call = ledger.withoutLease((tx) => tx.grant(quest(player)));
    await assert.rejects(call, { name: "TypeError", message: /must use the ledger's database/ });
    assert.equal(await goldOf(game, player), 0);
});

test("Prisma's recipe for row security does not split a fee from its entry", async (t) => {
    const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: game.url }) });
    t.after(() => prisma.$disconnect());
    const application = prisma.$extends({
        query: {
            async $allOperations({ args, query }) {
                const setTenant = prisma.$executeRaw`SELECT set_config('app.tenant', 'north', true)`;
                return (await prisma.$transaction([setTenant, query(args)]))[1] as unknown;
            },
        },
    });
    const ledger = open(t, game.url);
    const begun = open<unknown>(t, game.url, { begin: (work) => application.$transaction(work) });
    const enter = async (tx: LedgerTransaction, player: string): Promise<void> => {
        await tx.spend(fee(player));
        throw new Error("the cup is full");
    };
    await assertWhole(t, (player) => ledger.playerTransaction(player, (tx) => enter(tx, player)));
    await assertWhole(t, (player) => begun.playerTransaction(player, (tx) => enter(tx, player)));
    await assertWhole(t, (player) => application.$transaction(async (db) => enter(await ledger.join(db), player)));
});

test("the late ROLLBACK of a dead transaction of postgres.js does not split a fee from its entry", async (t) => {
    const application = postgres3(game.url, { max: 1, onnotice: () => undefined });
    t.after(() => application.end({ timeout: 0 }));
    const ledger = open(t, game.url);
    let resume: () => void;
    const dead = application.begin(async (sql) => {
        const [{ pid }] = await sql`SELECT pg_backend_pid() AS pid`;
        await game.pool.query("SELECT pg_terminate_backend($1)", [pid]);
        await new Promise<void>((resolve) => (resume = resolve));
        throw new Error("the handler fails");
    });
    await assert.rejects(dead, { code: "CONNECTION_CLOSED" });
    await until(() => application`SELECT 1`.then(Boolean, () => false));
    await assertWhole(t, (player) =>
        ledger.playerTransaction(player, async (tx) => {
            await tx.spend(fee(player));
            resume();
            await new Promise(setImmediate);
            await credit(tx, player);
        }),
    );
});

test("a transaction whose session has died writes no entry without its fee", async (t) => {
    const application = postgres(game.url, { max: 1 });
    t.after(() => application.end({ timeout: 0 }));
    const ledger = open(t, game.url);
    const begun = open<unknown>(t, game.url, { begin: (work) => application.begin(work) });
    const payAndDie = async (tx: LedgerTransaction, player: string): Promise<void> => {
        await tx.spend(fee(player));
        const [{ pid }] = await tx.query<{ pid: number }>("SELECT pg_backend_pid() AS pid");
        await game.pool.query("SELECT pg_terminate_backend($1)", [pid]);
        await until(async () => (await sessionsOf(game, `pid = ${pid}`)) === 0);
        // Another request makes postgres.js reconnect.
        await until(() => application`SELECT 1`.then(Boolean, () => false));
    };
    await assertWhole(t, (player) =>
        ledger.playerTransaction(player, async (tx) => {
            const { db } = tx;
            await payAndDie(tx, player);
            await db.query(INSERT, [player]);
        }),
    );
    await assertWhole(t, (player) =>
        begun.playerTransaction(player, (tx) => payAndDie(tx, player).then(() => credit(tx, player))),
    );
});

test("a leaked transaction of the application does not become a ledger transaction's", async (t) => {
    const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: game.url, max: 1 }) });
    t.after(() => prisma.$disconnect());
    const ledger = open<unknown>(t, game.url, { begin: (work) => prisma.$transaction(work) });
    const [stranger, player] = newPlayers(2);
    const pay = (): Promise<{ outcome: string }> => ledger.playerTransaction(player, (tx) => tx.grant(quest(player)));
    await prisma.$executeRawUnsafe("BEGIN");
    await prisma.$executeRaw`INSERT INTO credit (subject) VALUES (${stranger})`;
    await assert.rejects(pay());
    assert.deepEqual(await tally([pay()]), { applied: 1 });
    assert.deepEqual([await goldOf(game, player), await creditsOf(stranger, game.pool)], [500, 0]);
});
