// What the time limit of a player's transaction covers. The stories and the drivers' cases have further tests of it.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Ledger, TransactionTimeoutError } from "fence-client";

import { onPg } from "./driver.js";
import { client, credit, creditsOf, ledger, newId, open, outside, pool, url } from "./fixture.js";
import { retried, until } from "./game.js";

const NEVER = new Promise<never>(() => undefined);
const BRIEF = { transactionTimeoutMs: 100 };

test("late work commits nothing, and does not keep the ledger's only connection", async (t) => {
    const [limited, player] = [open(t, { connectionString: url, max: 1 }, BRIEF), newId()];
    const events = new EventEmitter();
    const resumed = once(events, "resume");
    let late: Promise<PromiseSettledResult<unknown>[]> = Promise.resolve([]);
    const call = limited.playerTransaction(player, (tx) => {
        const nested = () => limited.withoutLease((other) => credit(other, player));
        late = resumed.then(() => Promise.allSettled([credit(tx, player), tx.db.query("SELECT"), nested()]));
        return late;
    });
    await assert.rejects(call, TransactionTimeoutError);
    await limited.transaction(limited.playerLease(player), (tx) => credit(tx, player));
    events.emit("resume");
    assert.deepEqual((await late).map(({ status }) => status), ["rejected", "rejected", "rejected"]);
    assert.equal(await creditsOf(player), 1);
});

test("work that blocks the event loop past the limit does not commit", async (t) => {
    const player = newId();
    const call = open(t, url, BRIEF).playerTransaction(player, async (tx) => {
        await credit(tx, player);
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
    });
    await assert.rejects(call, TransactionTimeoutError);
    assert.equal(await creditsOf(player), 0);
});

test("the limit leaves the caller's own lease held", async (t) => {
    const lease = await client.acquire(newId(), { ttlMs: 60_000 });
    await assert.rejects(open(t, url, BRIEF).playerTransaction(newId(), { lease }, () => NEVER), TransactionTimeoutError);
    assert.equal(await client.tryAcquire(lease.name), null);
    await lease.release();
});

test("neither another kind of transaction nor the wait for it is limited", async (t) => {
    const [limited, player] = [open(t, url, { transactionTimeoutMs: 3000 }), newId()];
    let waiter: Promise<unknown> | undefined;
    await limited.transaction(newId(), async (tx) => {
        await tx.lockPlayer(player);
        waiter = outside(() => limited.playerTransaction(player, (next) => credit(next, player)));
        await sleep(3500);
    });
    await waiter;
    assert.equal(await creditsOf(player), 1);
});

test("the idle limit's error names the option, and keeps its code", async () => {
    const player = newId();
    const paused = ledger.withoutLease(async (tx) => {
        await tx.lockPlayer(player);
        await tx.query("SET LOCAL idle_in_transaction_session_timeout = 50");
        await outside(() => retried(() => ledger.playerTransaction(player, () => undefined)));
        await tx.query("SELECT");
    });
    await assert.rejects(paused, { code: "25P03", retryable: true, message: /paused for too long.*transactionTimeoutMs/ });
});

test("a session that an operator has ended is not blamed on the idle limit", async (t) => {
    const driver = onPg(url);
    t.after(driver.close);
    const ended = open(t, url, { begin: driver.begin }).withoutLease(async (tx) => {
        const [{ pid }] = await tx.query<{ pid: number }>("SELECT pg_backend_pid() AS pid");
        await pool.query("SELECT pg_terminate_backend($1)", [pid]);
        await until(async () => (await pool.query("SELECT FROM pg_stat_activity WHERE pid = $1", [pid])).rowCount === 0);
        await tx.query("SELECT").catch(() => undefined);
        await tx.query("SELECT");
    });
    await assert.rejects(ended, /one possible cause is the idle limit/);
});

test("the limit is between 1 ms and a day", () => {
    for (const transactionTimeoutMs of [0, 86_400_001, Infinity]) {
        assert.throws(() => new Ledger(client, url, { transactionTimeoutMs }), /transactionTimeoutMs/);
    }
});
