// After a failover, the pool's connections lead to a server that is read-only, gone or silent.

import assert from "node:assert/strict";
import { Socket } from "node:net";
import { describe, test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { type Database, Ledger, type QueryFunction } from "fence-client";
import pg from "pg";

import { DRIVERS, QUERY_DRIVERS } from "./drivers.js";
import { client, newId, startRelay } from "./fixture.js";
import { createGame, goldOf, newPlayers, outcomeOf, quest, tally, until } from "./game.js";

const game = await createGame();
const healthy = new Ledger(client, game.pool);
const UNKNOWN = { name: "OutcomeUnknownError", message: /callTimeoutMs/, retryable: true };
const DISCONNECTED = { ...UNKNOWN, message: /connection ended/ };
const POOLS = Object.entries(DRIVERS).filter(([name]) => name !== "pg Client");

type AnyLedger = Ledger<Database | QueryFunction>;
const CALLS: Record<string, (ledger: AnyLedger, player: string) => Promise<{ outcome: string }>> = {
    grant: (ledger, player) => ledger.grant(quest(player)),
    transaction: (ledger, player) => ledger.transaction(ledger.playerLease(player), (tx) => tx.grant(quest(player))),
};

for (const [name, connect] of POOLS) {
    for (const [kind, call] of Object.entries(CALLS)) {
        test(`${name}: a ${kind} discards a read-only connection`, async (t) => {
            const driver = await connect(game.url);
            t.after(() => driver.close());
            const ledger = new Ledger(client, driver.db);
            await ledger.withoutLease((tx) => tx.update("SET default_transaction_read_only = on"));
            await assert.rejects(call(ledger, newId()), /read-only/);
            const players = newPlayers(12);
            for (const player of players) await call(ledger, player);
            assert.equal(await goldOf(game, ...players), 12 * 500);
        });
    }
}

test("Prisma 8: a grant discards a read-only connection", async (t) => {
    const role = newId();
    await game.pool.query(
        `CREATE USER "${role}" SUPERUSER; ALTER USER "${role}" SET default_transaction_read_only = on`,
    );
    const driver = await QUERY_DRIVERS["Prisma 8"](Object.assign(new URL(game.url), { username: role }).href);
    t.after(() => driver.close());
    // Without a lease to acquire, the retry starts before the driver has seen the connection close.
    const ledger = new Ledger(null, driver.db);
    await ledger.schema();
    await game.pool.query(`ALTER USER "${role}" RESET ALL`);
    const reward = quest();
    await assert.rejects(ledger.grant(reward), /read-only/);
    assert.equal((await ledger.grant(reward)).outcome, "applied");
    assert.equal(await goldOf(game, reward.player), 500);
});

for (const [name, connect] of [...POOLS, ...Object.entries(QUERY_DRIVERS)]) {
    test(`${name}: a grant is retryable if its connection closes during the search for the schema`, async (t) => {
        let hasClosed = false;
        const relayed = await startRelay(t, (front, back) => {
            back.pipe(front);
            front.on("data", (data) => {
                const closes = !hasClosed && data.includes("AS found");
                hasClosed ||= closes;
                if (closes) back.destroy();
                else back.write(data);
            });
        });
        const driver = await connect(gameBehind(relayed));
        t.after(() => driver.close());
        const ledger = new Ledger(client, driver.db);
        const reward = quest();
        await assert.rejects(ledger.grant(reward), DISCONNECTED);
        assert.equal((await ledger.grant(reward)).outcome, "applied");
        assert.equal(await goldOf(game, reward.player), 500);
    });

    for (const code of ["ETIMEDOUT", "EHOSTUNREACH", "ENETUNREACH"]) {
        test(`${name}: a committed grant is unknown if its socket fails with ${code}`, async (t) => {
            const connects = t.mock.method(Socket.prototype, "connect");
            const relayed = await startRelay(t, (front, back) => {
                front.pipe(back);
                back.on("data", (reply) => {
                    if (!reply.includes("applied")) return void front.write(reply);
                    // A loopback connection cannot lose its route, so the driver's socket is given the system's error.
                    const sockets = connects.mock.calls.map((call) => call.this as Socket);
                    const error = Object.assign(new Error(`read ${code}`), { code, syscall: "read", errno: -1 });
                    sockets.find((socket) => isPeer(socket, front))?.destroy(error);
                });
            });
            const driver = await connect(gameBehind(relayed));
            t.after(() => driver.close());
            const reward = quest();
            await assert.rejects(new Ledger(client, driver.db).grant(reward), DISCONNECTED);
            assert.equal((await healthy.grant(reward)).outcome, "replayed");
            assert.equal(await goldOf(game, reward.player), 500);
        });
    }
}

function isPeer(one: Socket, other: Socket): boolean {
    return one.localPort === other.remotePort && one.remotePort === other.localPort;
}

function gameBehind(relayUrl: string): string {
    return new URL(new URL(game.url).pathname, relayUrl).href;
}

/** The first connection that sends `text` loses its server, and is not told. */
async function silentFrom(t: TestContext, text: RegExp): Promise<{ url: string; socket: () => Socket | undefined }> {
    let silent: Socket | undefined;
    const relayed = await startRelay(t, (front, back) => {
        back.pipe(front, { end: false });
        front.on("data", (data) => {
            if (text.test(data.toString())) silent ??= front;
            if (silent === front) back.removeAllListeners("close").destroy();
            else back.write(data);
        });
    });
    t.after(() => silent?.destroy());
    return { url: gameBehind(relayed), socket: () => silent };
}

describe("a silent connection", { concurrency: true }, () => {
    const cases = [
        ...[...POOLS, ...Object.entries(QUERY_DRIVERS)].map((driver) => ({
            driver,
            kind: "grant",
            text: /grant_many/,
        })),
        ...[/begin/i, /ledger_grant/, /commit\0/i].flatMap((text) =>
            POOLS.filter(([name]) => /^(pg Pool|postgres.js)$/.test(name)).map((driver) => ({
                driver,
                kind: "transaction",
                text,
            })),
        ),
    ];
    for (const {
        driver: [name, connect],
        kind,
        text,
    } of cases) {
        test(`${name}: ends a ${kind} at ${text.source}, and frees its lease`, async (t) => {
            const relay = await silentFrom(t, text);
            const driver = await connect(relay.url);
            t.after(() => driver.close());
            const ledger = new Ledger(client, driver.db, { callTimeoutMs: 2000, ttlMs: 600_000, schema: "ledger" });
            const [player, next] = newPlayers(2);
            // On a busy host, the deadline can also pass before the connection is silent.
            while (!relay.socket()) await assert.rejects(CALLS[kind](ledger, player), UNKNOWN);
            await healthy.grant(quest(player));
            await until(async () => (await outcomeOf(CALLS[kind](ledger, next))) !== UNKNOWN.name);
            assert.equal(await goldOf(game, player, next), 1000);
            const canClose = /pg Pool|on pg/.test(name) || (name.endsWith("postgres.js") && !text.test("begin"));
            if (canClose) await until(() => relay.socket()?.destroyed === true);
        });
    }

    test("ends a void, a read and the search for the schema", async () => {
        const key = { player: newId(), event: "quest-1" };
        const calls = [undefined, "ledger"].flatMap((schema) => {
            const ledger = new Ledger(client, () => new Promise(() => undefined), { schema, callTimeoutMs: 50 });
            return [ledger.get(key), ledger.voidEvent({ ...key, reason: "refunded" })];
        });
        await Promise.all(calls.map((call) => assert.rejects(call, UNKNOWN)));
    });
});

test("a call that timed out in the pool's queue is never sent", async () => {
    const pool = new pg.Pool({ connectionString: game.url, max: 1 });
    const busy = await pool.connect();
    const reward = quest();
    await assert.rejects(new Ledger(client, pool, { callTimeoutMs: 50, schema: "ledger" }).grant(reward), UNKNOWN);
    busy.release();
    await pool.query("SELECT 1");
    await pool.end();
    assert.equal(await goldOf(game, reward.player), 0);
});

test("the deadline limits neither a transaction's work nor the wait behind it", async () => {
    const pool = new pg.Pool({ connectionString: game.url, max: 1, allowExitOnIdle: true });
    const ledger = new Ledger(client, pool, { callTimeoutMs: 2000 });
    await ledger.withoutLease((tx) => tx.grant(quest()));
    const calls = [2100, 0].map((ms) => ledger.withoutLease((tx) => sleep(ms).then(() => tx.grant(quest()))));
    assert.deepEqual(await tally(calls), { applied: 2 });
});
