// Finding the ledger, bundling the client, and databases with unsupported settings.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test, type TestContext } from "node:test";
import { promisify } from "node:util";

import { PrismaPg } from "@prisma/adapter-pg";
import { build } from "esbuild";
import { FenceClient, Ledger } from "fence-client";
import pg from "pg";

import { client, newId, pool, servers, url } from "./fixture.js";
import { emptyDatabase, quest } from "./game.js";
import { PrismaClient } from "./generated/client.js";

function watchedClient(t: TestContext): [FenceClient, string[]] {
    const warnings: string[] = [];
    const watched = FenceClient.create(servers, { onWarning: ({ message }) => warnings.push(message) });
    t.after(() => watched.close());
    return [watched, warnings];
}

test("an existing ledger is used, and a second one causes one warning", async (t) => {
    const { pool } = await emptyDatabase();
    const [watched, warnings] = watchedClient(t);
    const reward = quest();
    const claim = async (ledger: Ledger): Promise<string> =>
        (await ledger.transaction(reward.player, (tx) => tx.claim(reward))).outcome;
    const early = new Ledger(watched, pool);
    await assert.rejects(claim(early), { name: "SchemaError" });
    const inPublic = new Ledger(watched, pool, { schema: "public" });
    await inPublic.installSchema();
    await new Ledger(watched, pool).installSchema();
    assert.deepEqual([await claim(inPublic), await claim(early), warnings], ["applied", "replayed", []]);

    await new Ledger(watched, pool, { schema: "ledger" }).installSchema();
    const late = new Ledger(watched, pool);
    await Promise.all([late.grant(quest()), late.grant(quest())]);
    assert.deepEqual([await early.schema(), await late.schema(), warnings.length], ["public", "ledger", 1]);
    assert.match(warnings[0], /other ledgers \(public\)/);
});

test("a joined transaction finds the ledger on its own connection", async (t) => {
    const single = new pg.Pool({ connectionString: url, max: 1 });
    const db = await single.connect();
    t.after(() => db.release(true));
    await db.query("BEGIN");
    const tx = await new Ledger(client, single).join(db);
    const { outcome, fenced } = await tx.grant(quest());
    assert.deepEqual([outcome, fenced], ["applied", false]);
});

const PROGRAM = `
    import { FenceClient, Ledger } from "fence-client";
    import postgres from "postgres";
    const client = FenceClient.create(process.env.LEASE_SERVERS);
    const sql = postgres(process.env.DATABASE_URL, { onnotice() {} });
    const ledger = new Ledger(client, sql);
    ledger.installSchema()
        .then(() => ledger.grant({ player: process.argv[2], event: "quest-1", items: { gold: 1 } }))
        .then(({ outcome }) => console.log(outcome))
        .finally(() => Promise.all([client.close(), sql.end()]));`;

for (const [format, outfile] of [
    ["cjs", "bundles/app.cjs"],
    ["esm", "bundles/app.mjs"],
] as const) {
    test(`the client works in an esbuild bundle in the format ${format}`, async () => {
        const stdin = { contents: PROGRAM, resolveDir: "." };
        await build({ stdin, outfile, format, bundle: true, minify: true, platform: "node" });
        assert.equal((await promisify(execFile)(process.execPath, [outfile, newId()])).stdout, "applied\n");
    });
}

test("a SERIALIZABLE default is not lowered silently", async (t) => {
    const [watched, warnings] = watchedClient(t);
    const strict = new pg.Pool({ connectionString: url, options: "-c default_transaction_isolation=serializable" });
    const prisma = new PrismaClient({
        adapter: new PrismaPg({ connectionString: url }),
        transactionOptions: { isolationLevel: "Serializable" },
    });
    t.after(() => Promise.all([strict.end(), prisma.$disconnect()]));
    for (const db of [strict, prisma]) {
        const ledger = new Ledger(watched, db);
        await ledger.transaction(newId(), () => undefined);
        await ledger.withoutLease(() => undefined);
        assert.equal(warnings.length, 1);
        assert.match(String(warnings.pop()), /READ COMMITTED, not at your default level \(serializable\)/i);
    }
    await assert.rejects(new Ledger(watched, strict).grant(quest()), /default_transaction_isolation/);
});

test("on MySQL, the ledger says what is supported", async () => {
    const message =
        "You have an error in your SQL syntax; check the manual that corresponds to your MySQL server version";
    for (const schema of [undefined, "ledger"]) {
        const ledger = new Ledger(null, () => Promise.reject(new Error(message)), { schema });
        await assert.rejects(ledger.installSchema(), /needs PostgreSQL 12/);
        await assert.rejects(ledger.grant(quest()), /needs PostgreSQL 12/);
    }
});

test("mistakes in the setup are named", async () => {
    // @ts-expect-error: only null selects a ledger without leases
    assert.throws(() => new Ledger(undefined, pool), /FenceClient or null/);
    // @ts-expect-error: there is no such choice
    assert.throws(() => new Ledger(client, pool, { whenStoreUnavailable: "open" }), /"fail" or "grant-unfenced"/);
    await assert.rejects(
        new Ledger(null, pool).transaction("name", () => 1),
        /no lease client/,
    );
    await assert.rejects(new Ledger(null, () => Promise.resolve()).grant(quest()), /must return an array of rows/);
});
