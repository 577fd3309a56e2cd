// The number, the limits and the lifetime of the ledger's own connections.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import type { Ledger } from "fence-client";
import pg from "pg";

import { newId, open, outside, withPort } from "./fixture.js";
import {
    APPROVING,
    createGame,
    createRole,
    goldOf,
    holdLock,
    newPlayers,
    quest,
    retried,
    sessionsOf,
    tally,
    until,
} from "./game.js";

const PGBOUNCER_PORT = Number(process.env.LEASE_TEST_PGBOUNCER_PORT);
const LIMITS = `SELECT current_setting('statement_timeout') AS statement,
    current_setting('idle_in_transaction_session_timeout') AS idle`;
const game = await createGame();

function limitsOf(ledger: Ledger): Promise<unknown> {
    return ledger.withoutLease(async (tx) => (await tx.query(LIMITS))[0]);
}

test("a ledger connects on demand, and close() ends its sessions", async (t) => {
    const name = newId();
    const sessions = (): Promise<number> => sessionsOf(game, `application_name = '${name}'`);
    const ledger = open(t, { connectionString: game.url, application_name: name, idleTimeoutMillis: 0 });
    assert.equal(await sessions(), 0);
    await ledger.grant(quest());
    assert.equal(await sessions(), 1);
    await ledger.close();
    await until(async () => (await sessions()) === 0);
    await assert.rejects(ledger.grant(quest()), { name: "ClientClosedError" });
});

test("an idle connection does not keep a process alive", async () => {
    const player = newId();
    const program = `const { Ledger } = require("fence-client");
        new Ledger(null, { connectionString: process.argv[1], idleTimeoutMillis: 0 })
            .grant({ player: process.argv[2], event: "quest-1", items: { gold: 500 } });`;
    await promisify(execFile)(process.execPath, ["--eval", program, game.url, player], { timeout: 60_000 });
    assert.equal(await goldOf(game, player), 500);
});

test("onConnect prepares each connection before its first call", async (t) => {
    const onConnect = (db: pg.ClientBase): Promise<unknown> => db.query("SET app.tenant = north");
    const ledger = open(t, { connectionString: game.url, onConnect });
    assert.deepEqual(await ledger.withoutLease((tx) => tx.query("SELECT current_setting('app.tenant') AS tenant")), [
        { tenant: "north" },
    ]);
});

test("transactions leave two of ten connections to other calls", async (t) => {
    const ledger = open(t, game.url);
    const players = newPlayers(20);
    let begun = 0;
    let isServed = false;
    const calls = players.map((player) =>
        ledger.playerTransaction(player, async (tx) => {
            begun++;
            await until(() => isServed);
            await ledger.get({ player, event: "quest-1" });
            return tx.grant(quest(player));
        }),
    );
    await until(() => begun >= 8);
    await ledger.grant(quest());
    const begunMeanwhile = begun;
    isServed = true;
    assert.deepEqual([begunMeanwhile, await tally(calls)], [8, { applied: 20 }]);
    assert.equal(await goldOf(game, ...players), 20 * 500);
});

for (const max of [1, 2, 3]) {
    test(`grants, transactions and payments all end on a pool of ${max}`, async (t) => {
        const ledger = open(t, { connectionString: game.url, max });
        const checkout = ledger.checkout({ ...APPROVING, record: (tx, { order }) => tx.grant(quest(order)) });
        const kinds = [
            (player: string) => ledger.grant(quest(player)),
            (player: string) => ledger.playerTransaction(player, (tx) => tx.grant(quest(player))),
            (order: string) => checkout.pay({ order }),
        ];
        const players = newPlayers(12);
        assert.deepEqual(await tally(players.map((player, n) => kinds[n % 3](player))), { applied: 8, approved: 4 });
        assert.equal(await goldOf(game, ...players), 12 * 500);
    });
}

test("at the server's connection limit, a call is retryable, and is paid once there is room", async (t) => {
    const url = await createRole(game, "CONNECTION LIMIT 2");
    const application = [new pg.Client(url), new pg.Client(url)];
    for (const db of application) await db.connect();
    const ledger = open(t, url);
    const players = newPlayers(12);
    const pay = (player: string, n: number): Promise<unknown> =>
        n % 2 ? ledger.grant(quest(player)) : ledger.playerTransaction(player, (tx) => tx.grant(quest(player)));
    for (const n of [0, 1]) await assert.rejects(pay(players[n], n), { code: "53300", retryable: true });

    await Promise.all(application.map((db) => db.end()));
    await Promise.all(players.map((player, n) => retried(() => pay(player, n))));
    assert.equal(await goldOf(game, ...players), 12 * 500);
});

test("behind PgBouncer, every call works, and no limit outlives its transaction", { skip: !PGBOUNCER_PORT }, async (t) => {
    const url = withPort(game.url, PGBOUNCER_PORT);
    const ledger = open(t, url);
    const checkout = ledger.checkout({ ...APPROVING, record: (tx, { order }) => tx.grant(quest(order)) });
    const players = newPlayers(16);
    assert.deepEqual(await tally(players.map((order) => checkout.pay({ order }))), { approved: 16 });
    assert.deepEqual(await tally(players.map((player) => ledger.grant(quest(player, "quest-2")))), { applied: 16 });
    await ledger.voidEvent({ player: players[0], event: "quest-1", reason: "refunded" });
    assert.equal(await goldOf(game, ...players), 31 * 500);

    assert.deepEqual(await limitsOf(ledger), { statement: "10s", idle: "30s" });
    const other = new pg.Pool({ connectionString: url });
    t.after(() => other.end());
    assert.deepEqual((await other.query(LIMITS)).rows, [{ statement: "0", idle: "0" }]);
});

test("a transaction limits its statements and its pauses, unless the role has shorter limits", async (t) => {
    assert.deepEqual(await limitsOf(open(t, game.url)), { statement: "10s", idle: "30s" });
    assert.deepEqual(await limitsOf(open(t, game.url, { callTimeoutMs: 20_000 })), { statement: "20s", idle: "30s" });
    const url = await createRole(game);
    const alter = `ALTER USER "${new URL(url).username}" SET`;
    await game.pool.query(`${alter} statement_timeout = '7s'; ${alter} idle_in_transaction_session_timeout = '5min'`);
    assert.deepEqual(await limitsOf(open(t, url)), { statement: "7s", idle: "30s" });
});

test("the role's transaction_timeout does not lift the limit of pauses", async (t) => {
    const { rowCount } = await game.pool.query("SELECT FROM pg_settings WHERE name = 'transaction_timeout'");
    if (rowCount === 0) {
        t.skip("needs PostgreSQL 17");
        return;
    }
    const url = await createRole(game);
    await game.pool.query(`ALTER USER "${new URL(url).username}" SET transaction_timeout = '5min'`);
    assert.deepEqual(await limitsOf(open(t, url)), { statement: "10s", idle: "30s" });
});

test("no value travels in a statement's text", async (t) => {
    const submit = t.mock.method(pg.Query.prototype, "submit");
    const ledger = open(t, game.url);
    const checkout = ledger.checkout({ ...APPROVING, record: () => undefined });
    const secret = (): string => `private-${newId()}`;
    const purchase = { ...quest(secret(), secret()), sourceKey: secret(), metadata: { note: secret() } };
    const { player, event, sourceKey } = purchase;
    await ledger.grant(purchase);
    await ledger.playerTransaction(player, (tx) => tx.grant(quest(player, secret())));
    await ledger.transaction([secret(), secret()], (tx) => tx.voidSource({ sourceKey, reason: secret() }));
    await checkout.pay({ order: secret(), data: secret() });
    assert.deepEqual((await ledger.get({ player, event }))?.metadata, purchase.metadata);

    const texts = submit.mock.calls.map((call) => (call.this as pg.QueryConfig).text).join("\n");
    assert.match(texts, /ledger_take_over/);
    for (const encoding of ["utf8", "hex", "base64"] as const)
        assert(!texts.includes(Buffer.from("privat").toString(encoding)), encoding);
});

describe("callTimeoutMs", { concurrency: true }, () => {
    test("limits neither a transaction's work nor the wait behind it", async (t) => {
        const ledger = open(t, { connectionString: game.url, max: 1 }, { callTimeoutMs: 6000 });
        const calls = [6100, 0].map((ms) => ledger.withoutLease((tx) => sleep(ms).then(() => tx.grant(quest()))));
        assert.deepEqual(await tally(calls), { applied: 2 });
    });

    test("ends a call that waits for a connection, which is then never sent", async (t) => {
        const ledger = open(t, { connectionString: game.url, max: 1 }, { callTimeoutMs: 6000 });
        const reward = quest();
        const grant = (): Promise<unknown> => ledger.grant(reward);
        await ledger.withoutLease(() => assert.rejects(outside(grant), { retryable: true }));
        await ledger.grant(quest());
        assert.equal(await goldOf(game, reward.player), 0);
    });

    test("leaves no session behind a table lock", async (t) => {
        const locked = await createGame();
        const ledger = open(t, locked.url, { callTimeoutMs: 1000 });
        await retried(() => ledger.grant(quest()));
        const unlock = await holdLock(t, locked, "LOCK credit, wallet, ledger.reward_claim");
        const kinds = [
            (player: string) => ledger.grant(quest(player)),
            (player: string) => ledger.get({ player, event: "quest-1" }),
            () => ledger.withoutLease((tx) => tx.query("TABLE credit")),
        ];
        let hasEnded = false;
        const repeat = async (player: string, n: number): Promise<void> => {
            for (let tries = n % 3 === 0 ? 1 : 3; tries > 0; tries--) await assert.rejects(kinds[n % 3](player));
        };
        const calls = Promise.all(newPlayers(12).map(repeat)).finally(() => (hasEnded = true));
        const waiting = (): Promise<number> => sessionsOf(locked, "wait_event_type = 'Lock'");
        let waitingMax = 0;
        await until(async () => {
            waitingMax = Math.max(waitingMax, await waiting());
            return hasEnded;
        });
        await calls;
        assert(waitingMax <= 10, `${waitingMax} sessions waited`);
        await until(async () => (await waiting()) === 0);
        await unlock();
        const reward = quest();
        await retried(() => ledger.grant(reward));
        assert.equal(await goldOf(locked, reward.player), 500);
    });
});
