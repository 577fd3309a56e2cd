// The reward calls inside a ledger transaction.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "node:test";

import { drizzle } from "drizzle-orm/node-postgres";
import { type Checkout, type Gateway, Ledger } from "fence-client";
import pg from "pg";

import { client, ledger as walletless, newId, pool as admin } from "./fixture.js";
import { createGame, goldOf, newPlayers, outcomeOf, quest, sword, tally, until } from "./game.js";

const game = await createGame();
const ledger = new Ledger(client, game.pool);
const outside = AsyncLocalStorage.snapshot();
const reason = "refunded";

const approve = () => ({ result: "approved" as const, amount: 1 });
const gateway: Gateway = { name: "joining", keyLifetimeMs: 3_600_000, charge: approve, status: approve };
const price = () => ({ amount: 1, currency: "USD" });

function untilOneWaits(): Promise<void> {
    const waiters = "SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock'";
    return until(async () => (await game.pool.query(waiters)).rows.length > 0);
}

test("30 transactions on a pool of ten use the ledger, and a second one on that pool", async () => {
    const second = new Ledger(client, drizzle({ client: game.pool }));
    const players = newPlayers(30);
    const work = async (player: string): Promise<void> => {
        assert.equal(await second.get({ player, event: "quest-1" }), null);
        await Promise.all([ledger.grant(quest(player)), second.grant(quest(player, "quest-2"))]);
        await ledger.voidEvent({ player, event: "quest-2", reason });
        await second.spend(sword(player));
    };
    await Promise.all(players.map((player) => ledger.transaction(ledger.playerLease(player), () => work(player))));
    assert.equal(await goldOf(game, ...players), 30 * 400);
});

test("30 payments on a pool of ten use the ledger in price and record", async () => {
    const orders = newPlayers(30);
    const checkout: Checkout = ledger.checkout({
        gateway,
        price: (_, order) => Promise.all([checkout.attempts(order), ledger.openPayments()]).then(price),
        record: (_, { order }) => ledger.grant(quest(order)),
    });
    assert.deepEqual(await tally(orders.map((order) => checkout.pay({ order }))), { approved: 30 });
    assert.equal(await goldOf(game, ...orders), 30 * 500);
});

test("30 transactions spend one player's gold, and continue after a refusal", async () => {
    const player = newId();
    await ledger.grant(quest(player));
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
    const { outcome, length } = await ledger.withoutLease((tx) => tx.voidSource({ sourceKey: player, reason }));
    assert.deepEqual([outcome, length, await goldOf(game, player)], ["reversed", 0, 0]);
});

test("without a wallet, a refund on tx also returns its entries", async () => {
    const { player, event } = quest();
    await walletless.grant(quest(player));
    const result = await walletless.withoutLease((tx) => tx.voidEvent({ player, event, reason }));
    assert.deepEqual(result, [{ id: result[0].id, player, event, item: "gold", amount: -500n }]);
    assert.deepEqual([result.outcome, result.reversals, result.delivery], ["reversed", 1, "outbox"]);
});

test("a role that can call only the older void keeps it", async (t) => {
    const { player, event } = quest();
    const role = pg.escapeIdentifier(newId());
    await walletless.grant(quest(player));
    await admin.query(`CREATE ROLE ${role}; GRANT USAGE ON SCHEMA ledger TO ${role};
        GRANT EXECUTE ON FUNCTION ledger.ledger_void(text, text, text, boolean), ledger.ledger_has_wallet TO ${role}`);
    t.after(() => admin.query(`DROP OWNED BY ${role}; DROP ROLE ${role}`));
    const [{ amount }] = await walletless.withoutLease(async (tx) => {
        await tx.update(`SET LOCAL ROLE ${role}`);
        return tx.voidEvent({ player, event, reason });
    });
    assert.equal(amount, -500n);
});

test("calls that the work does not wait for are paid after it, even if it rolls back", async () => {
    const player = newId();
    const calls: Promise<{ outcome: string }>[] = [];
    let inEndedWork = outside;
    const undone = ledger.transaction(ledger.playerLease(player), async (tx) => {
        calls.push(ledger.grant(quest(player)));
        inEndedWork = AsyncLocalStorage.snapshot();
        await tx.query("SELECT 1");
        throw new Error("undo");
    });
    await assert.rejects(undone, /undo/);
    await ledger.withoutLease(() => inEndedWork(() => ledger.grant(quest(player, "quest-2"))));
    assert.deepEqual(await tally(calls), { applied: 1 });
    assert.equal(await goldOf(game, player), 1000);
});

test("a call with only a handler outlasts a rollback, unless it waited for the transaction's lease", async () => {
    for (const waits of [false, true]) {
        const players = newPlayers(2);
        let outcomes: Promise<string>[] = [];
        const undone = ledger.playerTransaction(players[0], async (tx) => {
            outcomes = players.map((player) => outcomeOf(ledger.grant(quest(player))));
            if (waits) await tx.query("SELECT pg_sleep(0.05)");
            throw new Error("undo");
        });
        await assert.rejects(undone, /undo/);
        assert.deepEqual(await Promise.all(outcomes), ["BlockedError", "applied"]);
        assert.deepEqual([await goldOf(game, players[0]), await goldOf(game, players[1])], [0, 500]);
    }
});

test("a joined call that outlasts the work reports what its transaction did", async () => {
    for (const commits of [false, true]) {
        const player = newId();
        let outcome: Promise<string> | undefined;
        const blocker = await game.pool.connect();
        await blocker.query("BEGIN; LOCK wallet");
        const transaction = ledger.withoutLease(async () => {
            outcome = outcomeOf(ledger.grant(quest(player)));
            await Promise.race([outcome, untilOneWaits()]);
            void blocker.query("COMMIT").finally(() => blocker.release());
            assert(commits);
        });
        await (commits ? transaction : assert.rejects(transaction));
        assert.deepEqual(
            [await outcome, await goldOf(game, player)],
            commits ? ["applied", 500] : ["RolledBackError", 0],
        );
    }
});

test("a ledger on another pool does not join", async () => {
    const reward = quest();
    await assert.rejects(
        walletless.withoutLease(() => ledger.grant(reward).then(() => assert.fail("undo"))),
        /undo/,
    );
    assert.equal(await goldOf(game, reward.player), 500);
});

test("a refund waits for a transaction that names its player", async () => {
    const player = newId();
    for (const event of ["a", "b", "c"]) await ledger.grant(quest(player, event));
    const [refund] = await ledger.playerTransaction(player, { lease: `lock:user-${player}` }, async (tx) => {
        const [{ balance }] = await tx.query("SELECT balance FROM wallet WHERE player = $1", [player]);
        const call = outside(() => ledger.voidEvent({ player, event: "a", reason }));
        await Promise.race([call, untilOneWaits()]);
        await tx.update("UPDATE wallet SET balance = $2 WHERE player = $1", [player, Number(balance) - 100]);
        return [call];
    });
    await refund;
    assert.equal(await goldOf(game, player), 900);
});

test("a buyer's transaction waits until the server ends a frozen record", async () => {
    const player = newId();
    // The timeout exceeds the five seconds for which a takeover waits for a fence.
    const pool = new pg.Pool({
        connectionString: game.url,
        idle_in_transaction_session_timeout: 6000,
        allowExitOnIdle: true,
    });
    let outcome: string | undefined;
    const checkout = new Ledger(client, pool).checkout({
        gateway,
        price,
        async record(tx) {
            await tx.grant(quest(player, "purchase-1"));
            outcome ??= await outcomeOf(
                ledger.transaction(ledger.playerLease(player), (own) => own.grant(quest(player))),
            );
        },
    });
    assert.equal((await checkout.pay({ order: player })).outcome, "approved");
    assert.deepEqual([outcome, await goldOf(game, player)], ["applied", 1000]);
});
