// The balances that the ledger keeps itself.

import assert from "node:assert/strict";
import { test } from "node:test";

import { InsufficientBalanceError, Ledger, SchemaError } from "fence-client";

import { client, open } from "./fixture.js";
import { createGame, createRole, installedDatabase, newPlayers, quest, sword } from "./game.js";

const { url } = await installedDatabase();
const ledger = new Ledger(client, url);
await Promise.all([ledger.keepBalances(), ledger.keepBalances()]);

test("64 callers on two connections neither overdraw nor lose a balance", async (t) => {
    const small = open(t, { connectionString: url, max: 2 });
    const players = newPlayers(8);
    const buy = async (player: string, order: number): Promise<void> => {
        await small.grant(quest(player));
        await small.spend(sword(player, `shop:${order}`)).catch((error: unknown) => {
            assert(error instanceof InsufficientBalanceError, String(error));
        });
        assert((await small.balances(player)).gold >= 0n);
    };
    await Promise.all(players.flatMap((player) => Array.from({ length: 8 }, (_, order) => buy(player, order))));
    for (const player of players) assert.deepEqual(await small.balances(player), { gold: 0n, sword: 5n });
});

test("a transaction reads its own changes", async () => {
    const reward = quest();
    const work = ledger.playerTransaction(reward.player, async (tx) => {
        await tx.grant(reward);
        assert.equal(JSON.stringify(await tx.balances(reward.player)), '{"gold":"500"}');
        throw new Error("rolled back");
    });
    await assert.rejects(work, /rolled back/);
    assert.deepEqual(await ledger.balances(reward.player), {});
});

test("a checkout's functions read the balances", async () => {
    const { player } = quest();
    await ledger.grant(quest(player));
    const approve = (): { result: "approved"; amount: number } => ({ result: "approved", amount: 500 });
    const checkout = ledger.checkout({
        gateway: { name: "demo", keyLifetimeMs: 3_600_000, charge: approve, status: approve },
        price: async (tx) => ({ currency: "USD", amount: (await tx.balances(player)).gold }),
        record: async (tx) => tx.grant({ player, event: "double", items: await tx.balances(player) }),
    });
    assert.equal((await checkout.pay({ order: player })).group, "paid");
    assert.deepEqual(await ledger.balances(player), { gold: 1000n });
});

test("a history lists a player's entries in pages, newest first", async () => {
    const [player, other] = newPlayers(2);
    assert.deepEqual(await ledger.history(player), { entries: [], next: null });
    for (const each of [player, other]) await ledger.grant(quest(each));
    await ledger.spend(sword(player));
    await ledger.voidEvent({ player, event: "quest-1", reason: "cheated" });

    const { entries, next } = await ledger.history(player, { limit: 4 });
    assert.equal(next, null);
    assert.deepEqual(
        entries.map(({ event, item, amount, reverses, reason }) => [event, item, amount, reverses, reason]),
        [
            ["quest-1", "gold", -500n, entries[3].id, "cheated"],
            ["shop:1", "sword", 1n, null, null],
            ["shop:1", "gold", -100n, null, null],
            ["quest-1", "gold", 500n, null, null],
        ],
    );
    assert.deepEqual(entries[3].recordedAt, (await ledger.get({ player, event: "quest-1" }))?.grantedAt);

    const first = await ledger.history(player, { limit: 3, before: null });
    assert.deepEqual(first, { entries: entries.slice(0, 3), next: entries[2].id });
    await ledger.grant(quest(player, "quest-2"));
    assert.deepEqual(await ledger.history(player, { before: first.next }), { entries: [entries[3]], next: null });
    assert.match(
        JSON.stringify(first),
        /^{"entries":\[{"id":"\d+","kind":"reversal","event":"quest-1","item":"gold","amount":"-500"/,
    );
});

test("a history refuses invalid options", async () => {
    for (const options of [{ limit: 0 }, { limit: 501 }, { before: "" }, { before: "next" }, { before: -1 }])
        await assert.rejects(ledger.history(7, options), RangeError);
    await assert.rejects(ledger.history(7, { after: 1 } as never), TypeError);
    await assert.rejects(ledger.history("undefined"), RangeError);
});

test("an invalid player is refused", async () => {
    await assert.rejects(ledger.balances("undefined"), RangeError);
    await assert.rejects(ledger.balances(undefined as never), TypeError);
});

test("an ordinary role can repeat the call, but not make the first one", async (t) => {
    const game = await installedDatabase();
    const owner = open(t, game.url, {}, null);
    const worker = open(t, await createRole(game), {}, null);
    await assert.rejects(worker.keepBalances(), { name: "SchemaError", message: /^only the owner.*settings$/ });
    await assert.rejects(worker.balances(7), { name: "SchemaError", message: /call keepBalances/ });

    await owner.keepBalances();
    await worker.keepBalances();
    await worker.grant(quest("7"));
    await worker.spend(sword("7"));
    await worker.voidEvent({ player: 7, event: "quest-1", reason: "refunded" });
    assert.deepEqual(await worker.balances(7), { gold: -100n, sword: 1n });
    assert.equal((await worker.history(7)).entries.length, 4);
});

test("earlier grants are credited only on request", async () => {
    const late = new Ledger(null, (await installedDatabase()).url);
    await late.grant(quest("7"));
    await assert.rejects(late.keepBalances(), { name: "SchemaError", message: /already has claims/ });
    await assert.rejects(late.keepBalances({ pending: "skip" } as never), RangeError);
    await late.keepBalances({ pending: "credit" });
    assert.deepEqual(await late.balances(7), { gold: 500n });
});

test("a wallet function is never replaced", async () => {
    const { url, pool } = await createGame();
    const own = new Ledger(null, url);
    await assert.rejects(own.keepBalances(), SchemaError);
    await assert.rejects(own.balances(7), SchemaError);
    await own.grant(quest());
    assert.deepEqual((await pool.query("SELECT balance::int FROM wallet")).rows, [{ balance: 500 }]);
});
