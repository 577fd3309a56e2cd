// Which transactions may take a pool's last connection, and how a wait for it ends.

import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { FenceClient, Ledger, type LedgerOptions } from "fence-client";
import pg from "pg";

import { newId, servers } from "./fixture.js";
import { createGame, goldOf, newPlayers, outcomeOf, quest, tally, until } from "./game.js";

interface Shop {
    readonly ledger: Ledger<pg.Pool>;
    readonly pool: pg.Pool;
}

type Outcome = Promise<{ outcome: string }>;

const game = await createGame();
const approve = () => ({ result: "approved" as const, amount: 1 });
const gateway = { name: "demo", keyLifetimeMs: 3_600_000, charge: approve, status: approve };

async function shopOf(t: TestContext, max: number, options: LedgerOptions = {}): Promise<Shop> {
    // Without the timeout, a full pool would hang a test instead of failing it.
    const pool = new pg.Pool({ connectionString: game.url, max, connectionTimeoutMillis: 10_000 });
    // Nested transactions cause a warning.
    const client = FenceClient.create(servers, { onWarning: () => undefined });
    t.after(() => Promise.all([client.close(), pool.end()]));
    const ledger = new Ledger(client, pool, options);
    // The first transaction also queries the pool.
    await ledger.withoutLease(() => undefined);
    return { ledger, pool };
}

/** It queries the pool late enough for any other transaction to have begun. */
function readOnPool({ ledger, pool }: Shop, player: string): Outcome {
    return ledger.withoutLease(async (tx) => {
        await tx.query("SELECT pg_sleep(0.2)");
        await pool.query("SELECT 1");
        return tx.grant(quest(player));
    });
}

function checkoutOf({ ledger, pool }: Shop, onPrice?: () => void): (order: string) => Outcome {
    const checkout = ledger.checkout({
        gateway,
        async price(tx) {
            onPrice?.();
            await tx.query("SELECT pg_sleep(0.2)");
            await pool.query("SELECT 1");
            return { amount: 1, currency: "USD" };
        },
        record: (tx, { order }) => tx.grant(quest(order)),
    });
    return (order) => checkout.pay({ order });
}

/** Each transaction waits until all the others have begun or failed. */
function meet({ ledger }: Shop, players: string[]): Promise<Record<string, number>> {
    let arrived = 0;
    const calls = players.map((player) =>
        ledger.withoutLease(async (tx) => {
            arrived++;
            await until(() => arrived >= players.length);
            return tx.grant(quest(player));
        }),
    );
    for (const call of calls) call.catch(() => arrived++);
    return tally(calls);
}

test("transactions that query their pool of two all end", async (t) => {
    const [shop, players] = [await shopOf(t, 2), newPlayers(6)];
    assert.deepEqual(await tally(players.map((player) => readOnPool(shop, player))), { applied: 6 });
    assert.equal(await goldOf(game, ...players), 6 * 500);
});

test("payments that query their pool of two all end", async (t) => {
    const [pay, orders] = [checkoutOf(await shopOf(t, 2)), newPlayers(4)];
    assert.deepEqual(await tally(orders.map(pay)), { approved: 4 });
    assert.equal(await goldOf(game, ...orders), 4 * 500);
});

test("with reserveConnection, payments and transactions that query their pool of two all end", async (t) => {
    const shop = await shopOf(t, 2, { reserveConnection: true });
    const [orders, players] = [newPlayers(3), newPlayers(3)];
    const calls = [...orders.map(checkoutOf(shop)), ...players.map((player) => readOnPool(shop, player))];
    assert.deepEqual(await tally(calls), { approved: 3, applied: 3 });
    assert.equal(await goldOf(game, ...orders, ...players), 6 * 500);
});

test("without it, a payment that exhausts the pool fails, and can be repeated", async (t) => {
    const { ledger, pool } = await shopOf(t, 2, { callTimeoutMs: 2000 });
    const [order, player] = newPlayers(2);
    let isPricing = false;
    const pay = checkoutOf({ ledger, pool }, () => (isPricing = true));
    const transaction = ledger.withoutLease(async (tx) => {
        await until(() => isPricing);
        await pool.query("SELECT 1");
        return tx.grant(quest(player));
    });
    await assert.rejects(pay(order), { name: "OutcomeUnknownError", retryable: true });
    assert.deepEqual([await outcomeOf(transaction), await outcomeOf(pay(order))], ["applied", "approved"]);
    assert.equal(await goldOf(game, order, player), 1000);
});

for (const size of [2, 4]) {
    test(`transactions that wait for each other get a whole pool of ${size} with reserveConnection: false`, async (t) => {
        const players = newPlayers(size);
        assert.deepEqual(await meet(await shopOf(t, size, { reserveConnection: false }), players), { applied: size });
        assert.equal(await goldOf(game, ...players), size * 500);
    });

    test(`without it, they get the last of ${size} connections after callTimeoutMs`, async (t) => {
        const players = newPlayers(size);
        assert.deepEqual(await meet(await shopOf(t, size, { callTimeoutMs: 2000 }), players), { applied: size });
        assert.equal(await goldOf(game, ...players), size * 500);
    });

    test(`with reserveConnection, the one that needs the last of ${size} connections fails`, async (t) => {
        const players = newPlayers(size);
        const outcomes = await meet(await shopOf(t, size, { callTimeoutMs: 2000, reserveConnection: true }), players);
        assert.deepEqual(outcomes, { applied: size - 1, BlockedError: 1 });
        assert.equal(await goldOf(game, ...players), (size - 1) * 500);
    });
}

test("20 transactions on a pool of ten can each take longer than callTimeoutMs", async (t) => {
    const [{ ledger }, players] = [await shopOf(t, 10, { callTimeoutMs: 2000 }), newPlayers(20)];
    const calls = players.map((player) =>
        ledger.playerTransaction(player, async (tx) => {
            await sleep(2500);
            return tx.grant(quest(player));
        }),
    );
    assert.deepEqual(await tally(calls), { applied: 20 });
    assert.equal(await goldOf(game, ...players), 20 * 500);
});

test("if such transactions then query the pool, only the one with the last connection fails", async (t) => {
    const [{ ledger, pool }, players] = [await shopOf(t, 3, { callTimeoutMs: 2000 }), newPlayers(3)];
    let begun = 0;
    const calls = players.map((player) =>
        ledger.withoutLease(async (tx) => {
            begun++;
            await until(() => begun === players.length);
            await pool.query("SELECT 1");
            return tx.grant(quest(player));
        }),
    );
    assert.deepEqual(await tally(calls), { applied: 2, OutcomeUnknownError: 1 });
    assert.equal(await goldOf(game, ...players), 2 * 500);
});

test("a queue that moves can take longer than callTimeoutMs", async (t) => {
    const [shop, players] = [await shopOf(t, 2, { callTimeoutMs: 2000 }), newPlayers(12)];
    assert.deepEqual(await tally(players.map((player) => readOnPool(shop, player))), { applied: 12 });
    assert.equal(await goldOf(game, ...players), 12 * 500);
});

for (const size of [2, 10]) {
    test(`30 transactions that another one starts and does not await query their pool of ${size}`, async (t) => {
        const [shop, players] = [await shopOf(t, size), newPlayers(30)];
        const calls = await shop.ledger.withoutLease(async (tx) => {
            const started = players.map((player) => readOnPool(shop, player));
            await tx.query("SELECT pg_sleep(0.3)");
            if (size > 2) await shop.pool.query("SELECT 1");
            return started;
        });
        assert.deepEqual(await tally(calls), { applied: 30 });
        assert.equal(await goldOf(game, ...players), 30 * 500);
    });
}

test("30 transactions on a pool of ten each await two nested ones", async (t) => {
    const { ledger } = await shopOf(t, 10);
    const players = newPlayers(30);
    let begun = 0;
    const grant = (player: string): Outcome => ledger.withoutLease((tx) => tx.grant(quest(player, `quest-${newId()}`)));
    const calls = players.map((player) =>
        ledger.withoutLease(async () => {
            begun++;
            await until(() => begun >= 9);
            return (await Promise.all([grant(player), grant(player)]))[0];
        }),
    );
    assert.deepEqual(await tally(calls), { applied: 30 });
    assert.equal(await goldOf(game, ...players), 30 * 1000);
});
