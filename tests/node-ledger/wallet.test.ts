// A spend's or a void's result tells what happened to the wallet.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";

import { type CallMetric, FenceClient, Ledger } from "fence-client";

import { client, ledger as walletless, newId, PATIENT, servers } from "./fixture.js";
import { commitsOf, createGame, goldOf, newPlayers, quest, sword, tally } from "./game.js";

const game = await createGame();
const ledger = new Ledger(client, game.url);
const reason = "refunded";

test("concurrent spends neither overdraw nor pay twice", async () => {
    const player = newId();
    await ledger.grant(quest(player));
    const ledgers = [ledger, new Ledger(null, game.url), new Ledger(client, game.url)];
    const calls = Array.from({ length: 30 }, (_, n) => ledgers[n % 3].spend(sword(player, `shop:${n % 10}`)));
    assert.deepEqual(await tally(calls), { applied: 5, replayed: 10, InsufficientBalanceError: 15 });
    assert.equal(await goldOf(game, player), 0);
});

test("a refused spend stores nothing, and is decided again", async () => {
    const key = { player: newId(), event: randomUUID() };
    const fee = { ...key, cost: { gold: 100 } };
    await assert.rejects(ledger.spend(fee), { name: "InsufficientBalanceError", item: "gold", retryable: false });
    assert.equal(await ledger.get(key), null);
    await ledger.grant(quest(key.player));
    assert.equal((await ledger.spend(fee)).fenced, true);
    await assert.rejects(ledger.spend({ ...key, cost: { gold: 99 } }), { name: "ConflictError" });
    assert.deepEqual((await ledger.get(key))?.items, {});
    assert.equal(await goldOf(game, key.player), 400);
});

test("spends share a statement with grants, and fail by themselves", async () => {
    const storeless = new Ledger(null, game.url);
    const [rich, poor, other] = newPlayers(3);
    await ledger.grant(quest(rich));
    const costs: Record<string, number>[] = [{}, { gold: 0 }, { gold: -1 }, { gold: 1.5 }, { sword: 1 }];
    const spends = [sword(rich), sword(poor), ...costs.map((cost) => ({ ...sword(rich, "shop:2"), cost }))];
    const calls = [storeless.grant(quest(other)), ...spends.map((spend) => storeless.spend(spend))];
    assert.deepEqual(await tally(calls), { applied: 2, InsufficientBalanceError: 1, RangeError: 5 });
    assert.deepEqual([await goldOf(game, rich), await commitsOf(game, [rich, other])], [400, 2]);
});

test("a spend needs a wallet that has opted in", async () => {
    await assert.rejects(walletless.spend(sword(newId())), { name: "SchemaError", message: /spends => true/ });
});

test("a refund fails while the wallet is broken, and succeeds after the repair", async () => {
    const { player, event } = quest();
    await ledger.grant(quest(player));
    await game.pool.query("ALTER TABLE wallet RENAME balance TO amount");
    const outcomes = await tally([ledger.voidEvent({ player, event, reason })]);
    await game.pool.query("ALTER TABLE wallet RENAME amount TO balance");
    assert.deepEqual(outcomes, { SchemaError: 1 });
    assert.equal((await ledger.voidEvent({ player, event, reason })).outcome, "reversed");
    assert.equal(await goldOf(game, player), 0);
});

test("a rejected reversal is returned, logged and counted, also at a repeat", async (t) => {
    const warnings: Error[] = [];
    const metrics: CallMetric[] = [];
    const logged = FenceClient.create(servers, {
        ...PATIENT,
        onWarning: (warning) => warnings.push(warning),
    });
    t.after(() => logged.close());
    const observed = new Ledger(logged, game.url, { onMetric: (metric) => metrics.push(metric) });
    const { player, event } = quest();
    await ledger.grant(quest(player));
    await game.pool.query("UPDATE wallet SET balance = 100 WHERE player = $1", [player]);
    for (const expected of ["reversed", "voided"]) {
        const { outcome, delivery, owed, problem } = await observed.voidEvent({ player, event, reason });
        assert.deepEqual([outcome, delivery, owed], [expected, "dead_letter", { gold: 500n }]);
        assert.match(String(problem), /solvent/);
        // A warning is delivered on the next tick.
        await setImmediate();
        assert.match(String(warnings.pop()), new RegExp(`${player}.*500`));
        const metric = metrics.pop();
        assert.deepEqual([metric?.outcome, metric?.owed], ["dead_letter", owed]);
    }
    assert.deepEqual((await ledger.get({ player, event }))?.owed, { gold: 500n });
    assert.equal((await ledger.grant(quest(player))).outcome, "voided");
    assert.equal(await goldOf(game, player), 100);
});

test("a repeated refund differs from one with a mistyped key", async () => {
    const sourceKey = newId();
    await ledger.grant({ ...quest(), sourceKey });
    for (const key of [sourceKey, sourceKey, "mistyped", "mistyped"]) {
        assert.equal((await ledger.voidSource({ sourceKey: key, reason })).wasGranted, key === sourceKey);
    }
});
