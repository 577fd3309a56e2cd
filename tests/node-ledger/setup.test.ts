// Creating a ledger, finding its schema, and bundling the client.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createRequire } from "node:module";
import { Socket } from "node:net";
import { resolve } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";

import { build } from "esbuild";
import * as api from "fence-client";
import { Ledger } from "fence-client";
import pg from "pg";

import { client, inTransaction, newId, open, pool, url, watchedClient } from "./fixture.js";
import { createGame, createRole, emptyDatabase, fee, goldOf, quest } from "./game.js";

const run = promisify(execFile);

test("a pool, a client or a wrapper is refused, and the error names the step for a wrapper", () => {
    const wrapper = (text: string, values: unknown[]): Promise<unknown> => pool.query(text, values);
    for (const db of [pool, new pg.Client(url), new Proxy(pool, {}), wrapper, { query: wrapper }]) {
        assert.throws(() => new Ledger(client, db as never), { name: "TypeError", message: /wrapper.*ledger\.join/ });
    }
});

test("the error for an ORM says that the results of tx.query change", () => {
    assert.throws(() => new Ledger(client, pool as never), /tx\.query returns pg's types/);
});

test("a schema in the URL, which pg would ignore, is refused", async (t) => {
    for (const query of ["schema=b", "search_path=b", "schema=public&search_path=b,public"]) {
        const connectionString = `${url}?${query}`;
        for (const database of [connectionString, { connectionString }]) {
            assert.throws(() => new Ledger(client, database), { name: "TypeError", message: /pg ignores.*options=/ });
        }
    }
    assert.equal(await open(t, `${url}?schema=public`).schema(), "ledger");
    const replaced = open(t, `${url}?options=-csearch_path=b`, { schema: "ledger" });
    assert.deepEqual(await replaced.withoutLease((tx) => tx.query("SHOW search_path")), [{ search_path: "b" }]);
});

test("the stream factory is called only for a connection", async (t) => {
    const stream = t.mock.fn(() => new Socket());
    await open(t, { connectionString: url, stream }).schema();
    assert.equal(stream.mock.callCount(), 1);
});

test("a deleted option is refused", () => {
    const deleted = [{ shareStatements: true }, { allowOpenTransactions: false }, { reserveConnection: true }];
    for (const options of [...deleted, { insideTransaction: "join" }]) {
        assert.throws(() => new Ledger(client, url, options as never), new RegExp(Object.keys(options)[0]));
    }
});

test("mistakes in the setup are named", async (t) => {
    // @ts-expect-error: only null selects a ledger without leases
    assert.throws(() => new Ledger(undefined, url), /FenceClient or null/);
    assert.throws(() => new Ledger(client, process.env.NO_SUCH_VARIABLE as string), TypeError);
    // @ts-expect-error: there is no such choice
    assert.throws(() => new Ledger(client, url, { whenStoreUnavailable: "open" }), /"fail" or "grant-unfenced"/);
    assert.throws(() => new Ledger(client, url, { schema: "s".repeat(64) }), /1 to 63 bytes/);
    await assert.rejects(
        open(t, url, {}, null).transaction("name", () => 1),
        /no lease client/,
    );
    // @ts-expect-error: the lease is missing
    await assert.rejects(open(t, url).fence(pool), /the lease must be/);
});

test("an existing ledger is used, and a choice between two is refused", async (t) => {
    const { url } = await emptyDatabase();
    const reward = quest();
    const early = open(t, url);
    await assert.rejects(early.grant(reward), { name: "SchemaError" });
    const inPublic = open(t, url, { schema: "public" });
    await inPublic.installSchema();
    await inPublic.keepBalances();
    await open(t, url).installSchema();
    assert.equal((await inPublic.grant(reward)).outcome, "applied");
    assert.deepEqual([(await early.grant(reward)).outcome, await early.schema()], ["replayed", "public"]);

    await open(t, url, { schema: "ledger" }).installSchema();
    await assert.rejects(open(t, url).grant(reward), { name: "SchemaError", message: /schema/ });
});

test("a new ledger refuses grants until its owner chooses where they go", async (t) => {
    const game = await emptyDatabase();
    const owner = open(t, game.url);
    await owner.installSchema();
    const worker = open(t, await createRole(game));
    const reward = quest();
    const refusal = { name: "SchemaError", message: /keepBalances.*ledger_set_wallet.*useOutbox/ };
    await assert.rejects(worker.grant(reward), refusal);
    await assert.rejects(
        worker.withoutLease((tx) => tx.grant(reward)),
        refusal,
    );
    await assert.rejects(worker.useOutbox(), { name: "SchemaError", message: /only the owner/ });

    await owner.useOutbox();
    await worker.useOutbox();
    const { outcome, delivery } = await worker.grant(reward);
    assert.deepEqual([outcome, delivery], ["applied", "outbox"]);

    await owner.keepBalances({ pending: "credit" });
    assert.deepEqual(await worker.balances(reward.player), { gold: 500n });
    await assert.rejects(owner.useOutbox(), { name: "SchemaError", message: /keeps balances/ });
});

test("an older schema is refused by every kind of call, until it is upgraded", async (t) => {
    const game = await createGame();
    const rename = (from: string, to: string): Promise<unknown> =>
        game.pool.query(`ALTER FUNCTION ledger.${from} RENAME TO ${to}`);
    await rename("ledger_check_schema", "hidden");
    const ledger = open(t, game.url);
    const reward = quest();
    const calls = [
        () => ledger.grant(reward),
        () => ledger.get({ player: reward.player, event: reward.event }),
        () => ledger.withoutLease((tx) => tx.grant(reward)),
        () => inTransaction(game.pool, async (db) => (await ledger.join(db)).grant(reward)),
    ];
    for (const call of calls) await assert.rejects(call(), { name: "SchemaError", message: /migrate/ });
    assert.equal(await goldOf(game, reward.player), 0);

    await rename("hidden", "ledger_check_schema");
    for (const call of calls) await call();
    assert.equal(await goldOf(game, reward.player), 500);
});

test("a SERIALIZABLE default is not lowered silently", async (t) => {
    const [watched, warnings] = watchedClient(t);
    const strict = { connectionString: url, options: "-c default_transaction_isolation=serializable" };
    const ledger = open(t, strict, {}, watched);
    await ledger.transaction(newId(), () => undefined);
    await ledger.withoutLease(() => undefined);
    assert.equal(warnings.length, 1);
    assert.match(warnings[0], /READ COMMITTED, not your default \(serializable\)/);
    await assert.rejects(ledger.grant(quest()), /default_transaction_isolation/);
});

const PROGRAM = `
    import { FenceClient, Ledger } from "fence-client";
    const client = FenceClient.create(process.env.FENCE_SERVERS);
    const ledger = new Ledger(client, process.argv[2]);
    ledger.installSchema()
        .then(() => ledger.useOutbox())
        .then(() => ledger.grant({ player: process.argv[3], event: "quest-1", items: { gold: 1 } }))
        .then(({ outcome }) => console.log(outcome))
        .finally(() => client.close());`;

for (const [format, outfile, external] of [
    ["cjs", "bundles/app.cjs", []],
    // pg itself cannot be bundled in this format.
    ["esm", "bundles/app.mjs", ["pg"]],
] as const) {
    test(`the client works in an esbuild bundle in the format ${format}`, async () => {
        const stdin = { contents: PROGRAM, resolveDir: "." };
        await build({ stdin, outfile, format, external: [...external], bundle: true, minify: true, platform: "node" });
        assert.equal((await run(process.execPath, [outfile, url, newId()])).stdout, "applied\n");
    });
}

test("errors are recognized across two bundles of the package", async (t) => {
    const outfile = resolve("bundles/copy.cjs");
    const stdin = { contents: 'export * from "fence-client"', resolveDir: "." };
    await build({ stdin, outfile, format: "cjs", bundle: true, minify: true, platform: "node" });
    const copy = createRequire(import.meta.url)(outfile) as typeof api;
    const game = await createGame();
    const other = new copy.Ledger(null, game.url);
    t.after(() => other.close());

    const error = await other.spend(fee(newId())).catch((error: unknown) => error);
    const classes = [api.InsufficientBalanceError, api.LedgerError, api.FenceError, api.ConflictError];
    assert.deepEqual(
        classes.map((each) => error instanceof each),
        [true, true, true, false],
    );
    const nested = open(t, game.url).withoutLease(() => other.grant(quest()));
    await assert.rejects(nested, { name: "InsideTransactionError" });
});
