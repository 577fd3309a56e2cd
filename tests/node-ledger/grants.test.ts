// How `grant` uses its lease and its statement.

import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";

import { type CallMetric, FenceClient, Ledger, StaleTokenError, StoreUnavailableError } from "fence-client";

import { client, newId, outside, PATIENT, servers, startRelay } from "./fixture.js";
import { createGame, goldOf, quest, storeRelay, until } from "./game.js";

const game = await createGame();
const ledger = new Ledger(client, game.url);

/** Returns the URL of a relay that runs `hook` before it passes on a statement that grants. */
function before(t: TestContext, hook: () => unknown): Promise<string> {
    return startRelay(t, game.url, (front, back) => {
        let sent: Promise<unknown> = Promise.resolve();
        back.pipe(front);
        front.on("data", (data) => {
            sent = sent.then(() => data.includes("grant_many") && hook()).then(() => back.write(data));
        });
    });
}

test("a missing source key or item name is refused", async () => {
    await assert.rejects(ledger.grant({ ...quest(), sourceKey: undefined }), /sourceKey is undefined/);
    await assert.rejects(ledger.grant({ ...quest(), items: { undefined: 1 } }), /missing value/);
});

test("concurrent calls share a statement, and keep their own outcomes", async (t) => {
    let statements = 0;
    const storeless = new Ledger(null, await before(t, () => statements++));
    const [paid, refunded] = [quest(), quest()];
    await ledger.voidEvent({ player: refunded.player, event: refunded.event, reason: "refunded" });
    const invalid = ["quest-undefined", "quest:NaN", "purchase:", "a\0", "\ud800"].map((event) =>
        quest(newId(), event),
    );
    const results = await Promise.allSettled([paid, refunded, ...invalid].map((reward) => storeless.grant(reward)));
    const outcomes = results.map((result) =>
        "value" in result ? result.value.outcome : (result.reason as Error).name,
    );
    assert.deepEqual(outcomes, ["applied", "voided", ...invalid.map(() => "RangeError")]);
    assert.equal(statements, 1);
});

test("one player's concurrent calls pay each event once, with or without a lease", async () => {
    const player = newId();
    const ledgers = [ledger, new Ledger(client, game.url), new Ledger(null, game.url)];
    const calls = Array.from({ length: 120 }, (_, n) => ledgers[n % 3].grant(quest(player, `quest-${n % 10}`)));
    const results = await Promise.all(calls);
    assert.equal(results.filter(({ outcome }) => outcome === "applied").length, 10);
    assert.equal(results.filter(({ fenced }) => !fenced).length, 40);
    assert.equal(await goldOf(game, player), 5000);
});

test("a reward that the caller changes after the call is granted as it was", async () => {
    const reward = { ...quest(), items: { gold: 1 } };
    const call = ledger.grant(reward);
    reward.items.gold = 2;
    assert.deepEqual((await call).balances, { gold: 1n });
});

test("a grant acquires again only if it lost its lease", async (t) => {
    const reward = quest();
    const name = ledger.playerLease(reward.player);
    let statements = 0;
    const pauseOnce = async (): Promise<void> => {
        if (statements++ > 0) return;
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600);
        await ledger.transaction(name, () => undefined);
    };
    const pausing = new Ledger(client, await before(t, pauseOnce), { ttlMs: 500 });
    assert.equal((await pausing.grant(reward)).outcome, "applied");
    assert.equal(statements, 2);

    await game.pool.query("SELECT ledger.ledger_fence($1, $2)", [name, Number.MAX_SAFE_INTEGER]);
    await assert.rejects(pausing.grant(quest(reward.player, "quest-2")), StaleTokenError);
});

test("close() waits for a grant that has its lease, and releases it", async (t) => {
    const closing = await FenceClient.connect(servers, PATIENT);
    const reward = quest();
    let closed: Promise<void> | undefined;
    const own = new Ledger(closing, await before(t, () => void (closed = closing.close())), { ttlMs: 600_000 });
    const call = own.grant(reward);
    await until(() => closed !== undefined);
    await closed;
    assert.equal(await goldOf(game, reward.player), 500);
    await client.acquire(ledger.playerLease(reward.player));
    await call;
    await assert.rejects(own.grant(quest()), { name: "ClientClosedError" });
});

test("after an outage has outlasted the timeout, calls fail or open at once, until the store is back", async (t) => {
    const store = await storeRelay(t);
    const relayed = FenceClient.create(store.address, { operationTimeoutMs: 5000, onWarning: () => undefined });
    t.after(() => relayed.close());
    const closed = new Ledger(relayed, game.url, { waitMs: Infinity });
    const open = new Ledger(relayed, game.url, { waitMs: 50, whenStoreUnavailable: "grant-unfenced" });
    const contended = quest();
    await client.acquire(ledger.playerLease(contended.player));
    const waiting = closed.grant(contended);
    await assert.rejects(open.grant(contended), { name: "LeaseHeldError" });

    store.setDown(true);
    const [opened] = await Promise.all([open.grant(quest()), assert.rejects(waiting, StoreUnavailableError)]);
    assert.deepEqual([opened.outcome, opened.fenced], ["applied", false]);
    await assert.rejects(Promise.race([closed.grant(quest()), new Promise(setImmediate)]), StoreUnavailableError);

    store.setDown(false);
    await until(async () => (await open.grant(quest())).fenced);
    await until(() => closed.grant(quest()).then(Boolean, () => false));
});

test("a short outage neither fails nor opens a call", async (t) => {
    const store = await storeRelay(t);
    const relayed = await FenceClient.connect(store.address, PATIENT);
    store.setDown(true);
    setTimeout(() => store.setDown(false), 300);
    const call = new Ledger(relayed, game.url, { whenStoreUnavailable: "grant-unfenced" }).grant(quest());
    assert.equal((await call.finally(() => relayed.close())).fenced, true);
});

test("metrics report outcomes, takeovers and latency", async () => {
    const metrics: CallMetric[] = [];
    const measured = new Ledger(client, game.url, { onMetric: (metric) => metrics.push(metric) });
    const reward = quest();
    const name = ledger.playerLease(reward.player);
    for (const succeed of [() => measured.grant(reward), () => measured.transaction(name, (tx) => tx.grant(reward))]) {
        const paused = ledger.transaction(name, async (_, lease) => {
            await lease.release();
            await outside(succeed);
        });
        await assert.rejects(paused, StaleTokenError);
    }
    await measured.voidEvent({ player: reward.player, event: reward.event, reason: "refunded" });
    await assert.rejects(measured.grant({ ...reward, items: { gold: 0 } }));
    assert.deepEqual(
        metrics.map(({ operation, outcome, fenced, takeovers }) => [operation, outcome, fenced, takeovers > 0]),
        [
            ["grant", "applied", true, true],
            ["tx.grant", "replayed", true, false],
            ["transaction", "committed", true, true],
            ["voidEvent", "reversed", false, false],
            ["grant", "RangeError", false, false],
        ],
    );
    assert(metrics[0].durationMs >= 500, "a takeover first waits for the earlier holder");
});
