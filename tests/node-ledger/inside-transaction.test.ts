// What the work of a ledger transaction may do besides its calls on `tx`.

import assert from "node:assert/strict";
import { test } from "node:test";

import { InsideTransactionError, Ledger, type LedgerOptions, RolledBackError } from "fence-client";
import pLimit from "p-limit";

import { client, credit, creditsOf, newId, open, outside } from "./fixture.js";
import {
    APPROVING,
    createGame,
    fee,
    goldOf,
    newPlayers,
    outcomeOf,
    quest,
    sessionsOf,
    sword,
    tally,
    until,
} from "./game.js";

const game = await createGame();
const ledger = new Ledger(client, game.url);
const reason = "refunded";

async function playerWith500(): Promise<string> {
    const reward = quest();
    await ledger.grant(reward);
    return reward.player;
}

const GIFTS: Record<string, (friend: string) => Promise<unknown>> = {
    "a helper": (friend) => ledger.grant(quest(friend, "gift")),
    "a limiter": (friend) => pLimit(1)(() => ledger.grant(quest(friend, "gift"))),
    "a nested transaction": (friend) =>
        ledger.transaction(ledger.playerLease(friend), (tx) => tx.grant(quest(friend, "gift"))),
};

for (const [name, give] of Object.entries(GIFTS)) {
    test(`a gift through ${name} does not outlast the rollback of its cost`, async () => {
        const [player, friend] = [await playerWith500(), await playerWith500()];
        const gift = ledger.playerTransaction(player, async (tx) => {
            await tx.spend({ player, event: "gift", cost: { gold: 500 } });
            await give(friend);
            throw new Error("undo");
        });
        await Promise.allSettled([gift]);
        assert.equal(await goldOf(game, player, friend), 1000);
        await assert.rejects(gift, InsideTransactionError);
    });
}

test("every write on a ledger is refused at once, and fails the transaction although it is caught", async (t) => {
    const player = await playerWith500();
    const checkout = ledger.checkout({ ...APPROVING, record: () => undefined });
    const entry = ledger.playerTransaction(player, async (tx) => {
        const calls: Promise<unknown>[] = [
            ledger.grant(quest(player, "quest-2")),
            ledger.spend(fee(player)),
            ledger.voidEvent({ player, event: "quest-1", reason }),
            ledger.voidSource({ sourceKey: player, reason }),
            ledger.refundPart({ sourceKey: player, refunded: 3, price: 10, reason }),
            ledger.playerTransaction(newId(), () => undefined),
            ledger.transaction(newId(), () => undefined),
            ledger.withoutLease(() => undefined),
            checkout.pay({ order: player }),
            checkout.closeUnrecorded({ attemptId: newId(), reason }),
            open(t, game.url).spend(fee(player)),
        ];
        const refusal = { name: "InsideTransactionError", message: /\btx\b/, retryable: false };
        const refusals = Promise.all(calls.map((call) => assert.rejects(call, refusal)));
        await Promise.race([refusals, new Promise(setImmediate).then(() => assert.fail("a call is waiting"))]);
        await tx.spend(fee(player));
    });
    await assert.rejects(entry, { name: "InsideTransactionError", message: /^grant was called/ });
    assert.equal(await goldOf(game, player), 500);
});

test("a write on the ledger in a checkout's record is refused", async (t) => {
    const order = newId();
    const checkout = open(t, game.url).checkout({ ...APPROVING, record: () => ledger.grant(quest(order)) });
    await assert.rejects(checkout.pay({ order }), InsideTransactionError);
    assert.equal(await goldOf(game, order), 0);
});

test("other requests, and timers that outlast the work, write as usual", async () => {
    const players = newPlayers(2);
    let isDone = false;
    const running = ledger.withoutLease(() => until(() => isDone));
    let hasCommitted = false;
    const [later] = await ledger.withoutLease(() => [
        until(() => hasCommitted).then(() => ledger.grant(quest(players[0]))),
    ]);
    hasCommitted = true;
    const outcomes = await tally([later, ledger.grant(quest(players[1]))]);
    isDone = true;
    await running;
    assert.deepEqual([outcomes, await goldOf(game, ...players)], [{ applied: 2 }, 1000]);
});

test("a queue that a transaction works off tells another request the truth", async (t) => {
    const expected: [LedgerOptions, outcome: string, gold: number][] = [
        [{}, "InsideTransactionError", 0],
        [{ insideTransaction: "alone" }, "applied", 500],
    ];
    for (const [options, outcome, gold] of expected) {
        const [queued, stranger] = [open(t, game.url, options), quest()];
        let told: string | undefined;
        const undone = ledger.withoutLease(async () => {
            told = await outcomeOf(queued.grant(stranger));
            throw new Error("undo");
        });
        await assert.rejects(undone, /undo/);
        assert.deepEqual([told, await goldOf(game, stranger.player)], [outcome, gold]);
    }
});

test("30 transactions read only committed writes on the ledger", async () => {
    const players = newPlayers(30);
    const reports = players.map((player) =>
        ledger.playerTransaction(player, async (tx) => {
            await tx.grant(quest(player));
            return ledger.get({ player, event: "quest-1" });
        }),
    );
    assert.deepEqual(new Set(await Promise.all(reports)), new Set([null]));
    assert.equal(await goldOf(game, ...players), 30 * 500);
});

test("30 payments read the ledger in price", async (t) => {
    const [own, orders] = [open(t, game.url), newPlayers(30)];
    const checkout = own.checkout({
        ...APPROVING,
        price: () => own.openPayments().then(APPROVING.price),
        record: (tx, { order }) => tx.grant(quest(order)),
    });
    assert.deepEqual(await tally(orders.map((order) => checkout.pay({ order }))), { approved: 30 });
    assert.equal(await goldOf(game, ...orders), 30 * 500);
});

test("30 transactions spend one player's gold, and continue after a refusal", async () => {
    const player = await playerWith500();
    const calls = Array.from({ length: 30 }, (_, n) =>
        ledger.withoutLease(async (tx) => ({ outcome: await outcomeOf(tx.spend(sword(player, `shop:${n}`))) })),
    );
    assert.deepEqual(await tally(calls), { applied: 5, InsufficientBalanceError: 25 });
    assert.equal(await goldOf(game, player), 0);
});

test("a refund on tx debits the wallet with its transaction", async () => {
    const { player, event } = quest();
    await ledger.grant({ ...quest(player), sourceKey: player });
    const undone = ledger.withoutLease(async (tx) => {
        assert.deepEqual((await tx.voidEvent({ player, event, reason })).balances, { gold: 0n });
        assert.equal((await tx.get({ player, event }))?.status, "voided");
        throw new Error("undo");
    });
    await assert.rejects(undone, /undo/);
    assert.equal(await goldOf(game, player), 500);
    const { outcome } = await ledger.withoutLease((tx) => tx.voidSource({ sourceKey: player, reason }));
    assert.deepEqual([outcome, await goldOf(game, player)], ["reversed", 0]);
});

test("a refund waits for a transaction that names its player", async () => {
    const player = newId();
    for (const event of ["a", "b", "c"]) await ledger.grant(quest(player, event));
    const [refund] = await ledger.playerTransaction(player, { lease: `lock:user-${player}` }, async (tx) => {
        const [{ balance }] = await tx.query("SELECT balance FROM wallet WHERE player = $1", [player]);
        const call = outside(() => ledger.voidEvent({ player, event: "a", reason }));
        await Promise.race([call, until(async () => (await sessionsOf(game, "wait_event_type = 'Lock'")) > 0)]);
        await tx.update("UPDATE wallet SET balance = $2 WHERE player = $1", [player, Number(balance) - 100]);
        return [call];
    });
    await refund;
    assert.equal(await goldOf(game, player), 900);
});

test("a helper that runs its own transaction on tx.db does not commit a fee without its entry", async () => {
    const player = await playerWith500();
    const entry = ledger.playerTransaction(player, async (tx) => {
        await tx.spend(fee(player));
        try {
            await tx.db.query("BEGIN");
        } finally {
            await tx.db.query("COMMIT");
        }
        await tx.query("SELECT 1 / 0");
        await credit(tx, player);
    });
    await assert.rejects(entry);
    assert.deepEqual([await goldOf(game, player), await creditsOf(player, game.pool)], [500, 0]);
});

test("a bare COMMIT on tx.db commits nothing, and fails the call", async () => {
    const player = await playerWith500();
    const entry = ledger.playerTransaction(player, async (tx) => {
        await tx.spend(fee(player));
        await Promise.allSettled([tx.db.query("COMMIT")]);
        await Promise.allSettled([credit(tx, player)]);
    });
    await Promise.allSettled([entry]);
    assert.deepEqual([await goldOf(game, player), await creditsOf(player, game.pool)], [500, 0]);
    await assert.rejects(entry, RolledBackError);
});
