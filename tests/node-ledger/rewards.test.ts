// The arguments and results of the reward calls.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Ledger, type Reward } from "fence-client";

import { client, newId, ODD_SCHEMA, open } from "./fixture.js";
import { createGame, emptyDatabase, goldOf, installedDatabase, quest, sword } from "./game.js";

const BIGINT_MAX = 2n ** 63n - 1n;
const game = await createGame();
const ledger = new Ledger(client, game.url);

test("a ledger grants, reads and refunds a purchase", async () => {
    const key = { player: newId(), event: "추석-출석-2026" };
    const details = {
        items: { gold: 500n, rare_gems: BIGINT_MAX },
        sourceKey: newId(),
        metadata: { note: `'"\\ $1 ?` },
    };
    const purchase = { ...key, ...details };
    assert.equal(await ledger.get(key), null);

    const { claimId, ...result } = await ledger.grant(purchase);
    assert.deepEqual(result, { outcome: "applied", delivery: "wallet", balances: details.items, fenced: true });
    assert.deepEqual(await ledger.grant(purchase), {
        outcome: "replayed",
        claimId,
        delivery: null,
        balances: null,
        fenced: true,
    });
    await assert.rejects(ledger.grant({ ...purchase, event: "other" }), { constraint: "source_key" });
    const { grantedAt, ...record } = (await ledger.get(key)) ?? assert.fail();
    assert.deepEqual(record, {
        status: "granted",
        claimId,
        delivery: "wallet",
        reason: null,
        cost: null,
        owed: null,
        ...purchase,
    });
    assert(Math.abs(Number(grantedAt) - Date.now()) < 600_000);

    assert.deepEqual(await ledger.voidSource({ sourceKey: details.sourceKey, reason: "refunded" }), {
        outcome: "reversed",
        reversals: 2,
        delivery: "wallet",
        balances: { gold: 0n, rare_gems: 0n },
        problem: null,
        wasGranted: true,
        ...key,
        events: [key.event],
        owed: null,
    });
    assert.equal((await ledger.voidEvent({ ...key, reason: "again" })).outcome, "voided");
    assert.equal((await ledger.grant(purchase)).outcome, "voided");
    await assert.rejects(ledger.voidEvent({ ...key, event: "quest:NaN", reason: "refunded" }), RangeError);
    assert.equal(await goldOf(game, key.player), 0);
});

test("a ledger sells an item, takes it back, and reports what a refund leaves owed", async () => {
    const player = newId();
    const key = { player, event: "shop:1" };
    await ledger.grant({ ...quest(player), sourceKey: player });
    const item = '보석"\\';
    await assert.rejects(ledger.spend({ ...key, cost: { gold: 1, [item]: 1 } }), {
        name: "InsufficientBalanceError",
        item,
    });
    assert.deepEqual((await ledger.spend(sword(player))).balances, { gold: 400n, sword: 1n });
    const { cost, items } = (await ledger.get(key)) ?? assert.fail();
    assert.deepEqual([cost, items], [{ gold: 100n }, { sword: 1n }]);
    assert.deepEqual((await ledger.voidSource({ sourceKey: player, reason: "refunded" })).owed, { gold: 500n });
    assert.deepEqual((await ledger.voidEvent({ ...key, reason: "support" })).balances, { gold: 500n, sword: 0n });
    await assert.rejects(ledger.spend(sword(player)), { name: "ClaimVoidedError" });
    assert.equal(await goldOf(game, player), 500);
});

test("a ledger refunds a part of a purchase", async () => {
    const purchase = quest();
    const { player, event } = purchase;
    const part = { sourceKey: player, refunded: 300, price: 1000, reason: "refunded" };
    await assert.rejects(ledger.refundPart(part), { name: "NotGrantedError", retryable: true });
    await ledger.grant({ ...purchase, sourceKey: player });
    const applied = { outcome: "applied", delivery: "wallet", balances: { gold: 350n }, owed: null, problem: null };
    assert.deepEqual(await ledger.refundPart(part), { ...applied, player, event, events: [] });
    assert.equal((await ledger.refundPart(part)).outcome, "replayed");
    await assert.rejects(ledger.refundPart({ ...part, refunded: 1001 }), RangeError);
    assert.deepEqual((await ledger.get({ player, event }))?.refunded, { gold: 150n });
    assert.equal(await goldOf(game, player), 350);
});

test("a ledger pays one price from several balances", async (t) => {
    const keeping = open(t, (await installedDatabase()).url);
    await keeping.keepBalances();
    const player = newId();
    await keeping.grant({ player, event: "start", items: { free_gems: 30, paid_gems: 500 } });
    const spend = { player, event: "shop:1", cost: { amount: 100, from: ["free_gems", "paid_gems"] } };
    const [split, balances] = [
        { free_gems: 30n, paid_gems: 70n },
        { free_gems: 0n, paid_gems: 430n },
    ];
    const applied = await keeping.spend(spend);
    assert.deepEqual([applied.outcome, applied.split, applied.balances], ["applied", split, balances]);
    const replayed = await keeping.spend(spend);
    assert.deepEqual([replayed.outcome, replayed.split, replayed.balances], ["replayed", split, null]);
    assert.deepEqual(await keeping.balances(player), balances);
    await assert.rejects(ledger.spend(spend), { name: "SchemaError", message: /ordered cost needs/ });
});

test("a ledger installs a schema with any name, and keeps 64-bit values exact", async (t) => {
    const named = open(t, (await emptyDatabase()).url, { schema: ODD_SCHEMA });
    const key = { player: BIGINT_MAX, event: "2026-01-01T00:00:00.000Z" };
    const reward = { ...key, items: { gold: BIGINT_MAX } };
    await assert.rejects(named.grant(reward), { name: "SchemaError", message: /installSchema/ });
    await named.installSchema();
    await named.useOutbox();
    assert.equal((await named.grant(reward)).delivery, "outbox");
    await named.installSchema();
    assert.deepEqual((await named.get(key))?.items, reward.items);
});

test("a transaction refunds a bundle, and tells the refusals apart", async () => {
    const player = newId();
    const purchase = { ...quest(player), items: { gold: 200, gems: "5" }, sourceKey: player };
    const grant = async (changes: Partial<Reward>): Promise<string> =>
        (await ledger.playerTransaction(player, (tx) => tx.grant({ ...purchase, ...changes }))).outcome;
    const refund = async (): Promise<number> =>
        (await ledger.withoutLease((tx) => tx.voidSource({ sourceKey: player, reason: "refunded" }))).reversals;
    assert.equal(await grant({}), "applied");
    await assert.rejects(grant({ items: { gold: 1 } }), { name: "ConflictError", constraint: "reward_event_id" });
    await assert.rejects(grant({ event: "other" }), { name: "ConflictError", constraint: "source_key" });
    await assert.rejects(grant({ player: "undefined" }), RangeError);
    assert.deepEqual([await refund(), await refund()], [2, 0]);
    assert.deepEqual([await grant({}), await grant({ event: "other" })], ["voided", "voided"]);
    assert.equal(await goldOf(game, player), 0);
});

test("an id that was built from a missing value is refused", async () => {
    const reward = quest(newId(), "annull:null-sector");
    const { player } = reward;
    const refusal = { name: "RangeError", message: /missing value/ };
    await ledger.playerTransaction(player, async (tx) => {
        for (const id of ["undefined", "purchase:undefined", "order-null", "season:null:rank-3"]) {
            await assert.rejects(tx.grant({ ...reward, event: id, allowRandomLook: true }), refusal);
            await assert.rejects(tx.grant({ ...reward, sourceKey: id }), refusal);
            await assert.rejects(tx.voidEvent({ player, event: id, reason: "refund" }), refusal);
            await assert.rejects(tx.voidSource({ sourceKey: id, reason: "refund" }), refusal);
        }
        await tx.grant(reward);
    });
    assert.equal(await goldOf(game, player), 500);
});

test("invalid arguments are refused", async () => {
    const reward = quest();
    const cases: [object, RegExp][] = [
        [{ player: 2 ** 53 }, /player must be a safe integer/],
        [{ player: 1.5 }, /player must be a safe integer/],
        [{ player: undefined }, /player is required/],
        [{ player: {} }, /player must be of type/],
        [{ event: "a\0" }, /NUL/],
        [{ event: "purchase:0123456789abcdef" }, /pass allowRandomLook: true/],
        [{ items: { gold: 2 ** 53 } }, /gold must be a safe integer/],
        [{ items: { gold: 2n ** 63n } }, /positive 64-bit/],
        [{ items: { gold: 1, gems: undefined } }, /gems must be of type/],
        [{ items: [1] }, /plain object/],
        [{ items: {} }, /1 to 32/],
        [{ credited: true }, /credited/],
    ];
    for (const [changes, message] of cases) {
        await assert.rejects(
            ledger.withoutLease((tx) => tx.grant({ ...reward, ...changes })),
            message,
        );
    }
    assert.equal(await goldOf(game, reward.player), 0);
});
