// The balances that the ledger keeps itself.

import assert from "node:assert/strict";
import { test } from "node:test";

import { InsufficientBalanceError, Ledger, SchemaError } from "fence-client";
import pg from "pg";

import { client, newId } from "./fixture.js";
import { createGame, emptyDatabase, newPlayers, quest, sword } from "./game.js";

const { url, pool } = await emptyDatabase();
const ledger = new Ledger(client, pool);
await ledger.installSchema();
await Promise.all([ledger.keepBalances(), ledger.keepBalances()]);

test("64 callers on two connections neither overdraw nor lose a balance", async () => {
    const small = new Ledger(client, new pg.Pool({ connectionString: url, max: 2, allowExitOnIdle: true }));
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

test("an invalid player is refused", async () => {
    await assert.rejects(ledger.balances("undefined"), RangeError);
    await assert.rejects(ledger.balances(undefined as never), TypeError);
});

test("an ordinary role can repeat the call, but not make the first one", async () => {
    const { url, pool } = await emptyDatabase();
    const [owner, role, login] = [new Ledger(null, pool), newId(), new URL(url)];
    await owner.installSchema();
    await pool.query(`CREATE ROLE "${role}" LOGIN; GRANT USAGE ON SCHEMA ledger TO "${role}";
        GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ledger TO "${role}"`);
    login.username = role;
    const worker = new Ledger(null, new pg.Pool({ connectionString: login.href, allowExitOnIdle: true }));
    await assert.rejects(worker.keepBalances(), { name: "SchemaError", message: /^only the owner.*settings$/ });
    await assert.rejects(worker.balances(7), { name: "SchemaError", message: /call keepBalances/ });

    await owner.keepBalances();
    await worker.keepBalances();
    await worker.grant(quest("7"));
    await worker.spend(sword("7"));
    await worker.voidEvent({ player: 7, event: "quest-1", reason: "refunded" });
    assert.deepEqual(await worker.balances(7), { gold: -100n, sword: 1n });
});

test("a wallet function is never replaced", async () => {
    const { pool } = await createGame();
    const own = new Ledger(null, pool);
    await assert.rejects(own.keepBalances(), SchemaError);
    await assert.rejects(own.balances(7), SchemaError);
    await own.grant(quest());
    assert.deepEqual((await pool.query("SELECT balance::int FROM wallet")).rows, [{ balance: 500 }]);
});
