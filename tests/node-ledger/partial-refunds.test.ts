// What the client adds to partial refunds and ordered costs. reward-cases.test.ts has their rules.

import assert from "node:assert/strict";
import { test } from "node:test";

import {
    type CallMetric,
    Ledger,
    type LedgerTransaction,
    NotGrantedError,
    type PartialRefund,
    type Spend,
} from "fence-client";
import pg from "pg";

import { client, inTransaction, newId } from "./fixture.js";
import { createGame, goldOf, installedDatabase, newPlayers, quest, sword } from "./game.js";

const { url, pool } = await installedDatabase();
const ledger = new Ledger(client, url);
await ledger.keepBalances();

const part = (sourceKey: string): PartialRefund => ({ sourceKey, refunded: 300, price: 1000, reason: "refunded" });
const inOrder = { amount: 100, from: ["free", "gold"] };

/** The player has bought 500 gold, with its own id as the source key. */
async function buyer(on = ledger): Promise<string> {
    const player = newId();
    await on.grant({ ...quest(player), sourceKey: player });
    return player;
}

type Work = (tx: LedgerTransaction) => Promise<unknown>;

const TRANSACTIONS: Record<string, (player: string, work: Work) => Promise<unknown>> = {
    playerTransaction: (player, work) => ledger.playerTransaction(player, work),
    transaction: (player, work) => ledger.transaction(ledger.playerLease(player), work),
    withoutLease: (_, work) => ledger.withoutLease(work),
    join: (_, work) => inTransaction(pool, async (db) => work(await ledger.join(db))),
};

for (const [name, transact] of Object.entries(TRANSACTIONS)) {
    test(`${name}: a partial refund and an ordered spend commit or roll back with it`, async () => {
        const player = await buyer();
        const work: Work = async (tx) => {
            assert.deepEqual((await tx.refundPart(part(player))).balances, { gold: 350n });
            assert.deepEqual((await tx.get({ player, event: "quest-1" }))?.refunded, { gold: 150n });
            assert.deepEqual((await tx.spend({ player, event: "shop:1", cost: inOrder })).split, { gold: 100n });
        };
        const failing = transact(player, (tx) => work(tx).then(() => Promise.reject(new Error("later failure"))));
        await assert.rejects(failing, /later failure/);
        assert.deepEqual(await ledger.balances(player), { gold: 500n });
        await transact(player, work);
        assert.deepEqual(await ledger.balances(player), { gold: 250n });

        const early = transact(player, (tx) => tx.refundPart(part(newId())));
        await assert.rejects(early, NotGrantedError);
    });
}

test("a partial refund, a read and a void are one statement each", async (t) => {
    const player = await buyer();
    const query = t.mock.method(pg.Query.prototype, "submit");
    assert.equal((await ledger.refundPart(part(player))).player, player);
    assert.deepEqual((await ledger.get({ player, event: "quest-1" }))?.refunded, { gold: 150n });
    assert.deepEqual((await ledger.voidSource({ sourceKey: player, reason: "refunded" })).events, ["quest-1"]);
    assert.equal(query.mock.callCount(), 3);
});

test("a transaction reads its own refund in a balance, a history and a purchase", async () => {
    const player = await buyer();
    await ledger.withoutLease(async (tx) => {
        await tx.refundPart(part(player));
        await assert.rejects(tx.get({ sourceKey: "two words" }), RangeError);
        assert.deepEqual([await tx.balance(player, "gold"), await tx.balance(player, "gems")], [350n, 0n]);
        assert.equal((await tx.history(player, { limit: 1 })).entries[0].amount, -150n);
        assert.deepEqual((await tx.get({ sourceKey: player }))?.refunded, { gold: 150n });
        assert.equal(await ledger.balance(player, "gold"), 500n);
    });
});

test("a missing or inexact number is refused, and takes nothing", async () => {
    const player = await buyer();
    for (const field of ["refunded", "price"]) {
        for (const value of [undefined, null, true, [1000]]) {
            await assert.rejects(ledger.refundPart({ ...part(player), [field]: value }), TypeError);
        }
        for (const value of [NaN, 9.99, "9.99", "", -1, 2 ** 53, 2n ** 63n]) {
            await assert.rejects(ledger.refundPart({ ...part(player), [field]: value }), RangeError);
        }
    }
    await assert.rejects(ledger.refundPart({ sourceKey: player, reason: "refunded" } as never), TypeError);
    await assert.rejects(ledger.voidSource(part(player)), TypeError);

    const spend = (cost: object): Promise<unknown> => ledger.spend({ player, event: "shop:1", cost } as Spend);
    await assert.rejects(spend({ from: ["gold"] }), TypeError);
    await assert.rejects(spend({ ...inOrder, gold: 1 }), TypeError);
    await assert.rejects(spend({ amount: 100, from: [undefined, "gold"] }), TypeError);
    await assert.rejects(spend({ amount: 100, from: "gold" }), RangeError);
    await assert.rejects(spend({ ...inOrder, amount: 0.5 }), RangeError);
    assert.deepEqual(await ledger.balances(player), { gold: 500n });
});

test("ordered and plain spends share a statement, and only the ordered ones have a split", async () => {
    const storeless = new Ledger(null, url);
    const players = newPlayers(3);
    const items = { gold: 500, amount: 5, from: 5 };
    await Promise.all(players.map((player) => storeless.grant({ player, event: "start", items })));
    const costs: Spend["cost"][] = [{ gold: 100 }, inOrder, { amount: 1, from: 2 }];
    const results = await Promise.all(
        costs.map((cost, n) => storeless.spend({ player: players[n], event: "shop:1", cost })),
    );
    assert.deepEqual(JSON.parse(JSON.stringify(results, ["balances", "split", ...Object.keys(items)])), [
        { balances: { gold: "400" } },
        { balances: { gold: "400" }, split: { gold: "100" } },
        { balances: { amount: "4", from: "3" } },
    ]);
});

test("a rejected part stays owed after the rest is taken, and both are measured", async (t) => {
    t.mock.method(process, "emitWarning", () => undefined);
    const game = await createGame();
    const metrics: CallMetric[] = [];
    const measured = new Ledger(null, game.url, { onMetric: (metric) => metrics.push(metric) });
    const player = await buyer(measured);
    await measured.spend(sword(player));
    const most = await measured.refundPart({ ...part(player), refunded: 900 });
    assert.deepEqual([most.outcome, most.delivery, most.owed], ["applied", "dead_letter", { gold: 450n }]);
    const rest = await measured.refundPart({ ...part(player), refunded: 1000 });
    assert.deepEqual([rest.delivery, rest.balances, rest.owed], ["dead_letter", { gold: 350n }, { gold: 450n }]);
    await measured.withoutLease((tx) => tx.refundPart(part(player)));
    assert.deepEqual(
        metrics.filter(({ operation }) => operation.endsWith("refundPart")).map((it) => [it.operation, it.outcome]),
        [
            ["refundPart", "dead_letter"],
            ["refundPart", "dead_letter"],
            ["tx.refundPart", "voided"],
        ],
    );
    assert.equal(await goldOf(game, player), 350);
});

test("without balances or a wallet function, the refusal says what to do", async () => {
    const outbox = new Ledger(null, (await installedDatabase()).url);
    const player = await buyer(outbox);
    await assert.rejects(outbox.refundPart(part(player)), { name: "SchemaError", message: /keep_balances/ });
});
