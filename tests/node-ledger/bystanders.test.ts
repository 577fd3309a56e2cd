// One player never holds up another. With LEASE_TEST_CHECK_TIMES=1, the burst is larger, and the delays are limited.

import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";

import { BlockedError, Ledger } from "fence-client";

import { client, newId, open } from "./fixture.js";
import { createGame, emptyDatabase, goldOf, holdLock, newPlayers, quest, sessionsOf, until } from "./game.js";
import { IS_WHOLE } from "./sweep.js";

const CHECKS_TIMES = process.env.LEASE_TEST_CHECK_TIMES === "1";
/** More calls than the 256 that a ledger admits at once. */
const BURST = IS_WHOLE ? 1000 : 300;
const game = await createGame();
const ledger = new Ledger(client, game.url, { waitMs: Infinity });

const grantAll = (players: string[], event?: string): Promise<unknown> =>
    Promise.all(players.map((player) => ledger.grant(quest(player, event))));

async function promptly(t: TestContext, work: () => Promise<unknown>): Promise<void> {
    const began = performance.now();
    await work();
    const elapsedMs = Math.round(performance.now() - began);
    t.diagnostic(`the bystander took ${elapsedMs} ms`);
    if (CHECKS_TIMES) assert(elapsedMs <= 2000);
}

test("the wallet rejects the first grant of a burst, and a rerun completes it", async () => {
    const [banned, ...others] = newPlayers(BURST);
    await game.pool.query("INSERT INTO banned VALUES ($1)", [banned]);
    const rejection = { name: "WalletRejectedError", message: new RegExp(`player ${banned}:`) };
    await Promise.all([assert.rejects(ledger.grant(quest(banned)), rejection), grantAll(others)]);
    assert.equal(await goldOf(game, banned, ...others), (BURST - 1) * 500);
    await game.pool.query("DELETE FROM banned");
    await grantAll([banned, ...others]);
    assert.equal(await goldOf(game, banned, ...others), BURST * 500);
});

test("a deferred constraint fails only its own grant", async (t) => {
    const [unknown, ...others] = newPlayers(5);
    await game.pool.query(`CREATE TABLE account (id text PRIMARY KEY);
        ALTER TABLE wallet ADD FOREIGN KEY (player) REFERENCES account INITIALLY DEFERRED NOT VALID`);
    t.after(() => game.pool.query("DROP TABLE account CASCADE"));
    await game.pool.query("INSERT INTO account SELECT unnest($1::text[])", [others]);
    const storeless = new Ledger(null, game.url);
    const [refused, ...calls] = [unknown, ...others].map((player) => storeless.grant(quest(player)));
    await Promise.all([
        assert.rejects(refused, { name: "WalletRejectedError", constraint: "wallet_player_fkey" }),
        ...calls,
    ]);
    assert.equal(await goldOf(game, unknown, ...others), 4 * 500);
});

test("a character that the database cannot store fails only its own grant", async () => {
    const { url } = await emptyDatabase("TEMPLATE template0 ENCODING LATIN1 LC_COLLATE 'C' LC_CTYPE 'C'");
    const latin = new Ledger(null, url);
    await latin.installSchema();
    await latin.keepBalances();
    const [refused, ...calls] = ["추석", "a", "b", "c"].map((note) => latin.grant({ ...quest(), metadata: { note } }));
    await assert.rejects(refused, { code: "22P05" });
    for (const { outcome } of await Promise.all(calls)) assert.equal(outcome, "applied");
});

test("calls that wait for held leases do not keep others from theirs", async (t) => {
    const held = newPlayers(256);
    const leases = await Promise.all(held.map((player) => client.acquire(ledger.playerLease(player))));
    const waiting = grantAll(held);
    await promptly(t, () => grantAll(newPlayers(10)));
    assert.equal(await goldOf(game, ...held), 0);
    await Promise.all([waiting, ...leases.map((lease) => lease.release())]);
    assert.equal(await goldOf(game, ...held), 256 * 500);
});

test("ten players' locked rows do not fill a pool of ten, and their calls can be repeated", async (t) => {
    const locked = newPlayers(10);
    await grantAll(locked);
    const unlock = await holdLock(t, game, `SELECT FROM wallet WHERE player = ANY ('{${locked.join()}}') FOR UPDATE`);
    const refund = (player: string): Promise<unknown> =>
        ledger.voidEvent({ player, event: "quest-1", reason: "refund" });
    const calls = (): Promise<unknown>[] =>
        locked.flatMap((player) => [ledger.grant(quest(player, "quest-2")), refund(player)]);

    const blocked = Promise.all(calls().map((call) => assert.rejects(call, BlockedError)));
    await promptly(t, () => Promise.all([grantAll(newPlayers(100)), refund(newId())]));
    await blocked;
    await unlock();
    await Promise.all(calls());
    assert.equal(await goldOf(game, ...locked), 10 * 500);
    assert.equal((await ledger.get({ player: locked[0], event: "quest-2" }))?.status, "granted");
});

test("a burst holds few leases while it waits for the pool", async (t) => {
    const players = newPlayers(CHECKS_TIMES ? 20_000 : 1.5 * BURST);
    const bursting = open(t, { connectionString: game.url, max: 1 });
    await bursting.grant(quest());
    let isBusy = true;
    const busy = bursting.withoutLease(() => until(() => !isBusy));
    await until(async () => (await sessionsOf(game, "state = 'idle in transaction'")) > 0);
    const burst = Promise.all(players.map((player) => bursting.grant(quest(player))));
    await promptly(t, () => grantAll([players[256], players[1.5 * BURST - 1]]));
    isBusy = false;
    await busy;
    await promptly(t, () => grantAll([players[255]]));
    await burst;
    assert.equal(await goldOf(game, ...players), players.length * 500);
});
