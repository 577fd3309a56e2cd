// A primary or a worker freezes, and nobody has set a timeout. These tests wait for the real defaults.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { onPg } from "./driver.js";
import { newId, open, relayTo } from "./fixture.js";
import { createGame, fee, goldOf, quest, retried, until } from "./game.js";
import { Pair } from "./postgres-pair.js";

const pair = await Pair.start();

function within(ms: number, work: Promise<unknown>): Promise<boolean> {
    return Promise.race([work.then(() => true), sleep(ms, false, { ref: false })]);
}

describe("with the default settings", { concurrency: true }, () => {
    test("calls resume within 30 s when the primary freezes and its address moves", async (t) => {
        const address = await relayTo(
            t,
            () => pair.ports.primary,
            (front, back) => front.pipe(back).pipe(front),
        );
        const url = pair.url("game", "postgres", address);
        const [connected, loggingIn] = [open(t, url), open(t, url)];
        const players: string[] = [];
        const forNewPlayer = (call: (player: string) => Promise<unknown>): Promise<void> => {
            const player = newId();
            players.push(player);
            return retried(() => call(player));
        };

        // Eight transactions have their own statement cut off, and a second ledger fills its pool with logins.
        let begun = 0;
        let isFrozen = false;
        const enter = (player: string): Promise<unknown> =>
            connected.playerTransaction(player, async (tx) => {
                begun++;
                await until(() => isFrozen);
                await tx.query("SELECT 1");
                return tx.grant(quest(player));
            });
        const calls = Array.from({ length: 12 }, () => forNewPlayer(enter));
        await until(() => begun >= 8);
        await connected.grant(quest());
        await pair.run("freeze");
        isFrozen = true;
        for (let count = 0; count < 10; count++) calls.push(retried(() => loggingIn.balances(7)));
        for (const ledger of [connected, loggingIn]) calls.push(forNewPlayer((player) => ledger.grant(quest(player))));

        await pair.run("promote");
        assert(await within(30_000, Promise.all(calls)), "the calls are stuck");
        assert.deepEqual(await pair.goldOf(players), Array(14).fill(500));
    });

    test("work that hangs past its limit keeps a library's session for less than a minute", async (t) => {
        const game = await createGame();
        const driver = onPg(game.url);
        const ledger = open(t, game.url, { begin: driver.begin, transactionTimeoutMs: 3000 });
        let pid: number | undefined;
        let isResumed = false;
        const hung = ledger.playerTransaction(newId(), async (tx) => {
            [{ pid }] = await tx.query<{ pid: number }>("SELECT pg_backend_pid() AS pid");
            await until(() => isResumed);
        });
        await assert.rejects(hung, { name: "TransactionTimeoutError" });
        assert(pid, "the work did not start");
        const isGone = async () => (await game.pool.query("SELECT FROM pg_stat_activity WHERE pid = $1", [pid])).rowCount === 0;
        const hasEnded = await within(60_000, until(async () => isResumed || isGone()));
        isResumed = true;
        await driver.close();
        assert(hasEnded, "the session is still open");
    });

    test("a worker that freezes in a transaction blocks a refund for less than a minute", async (t) => {
        const game = await createGame();
        const ledger = open(t, game.url);
        const { player, event } = quest();
        await ledger.grant(quest(player));
        let state = "starting";
        const frozen = ledger.playerTransaction(player, async (tx) => {
            await tx.spend(fee(player));
            state = "frozen";
            await until(() => state === "resumed");
        });
        const timedOut = assert.rejects(frozen, { name: "TransactionTimeoutError", message: /25000 ms/ });
        await until(() => state === "frozen");
        const refund = retried(() => ledger.voidEvent({ player, event, reason: "refunded" }));
        const isRefunded = await within(60_000, refund);
        state = "resumed";
        await Promise.allSettled([timedOut, refund]);
        assert(isRefunded, "the refund is blocked");
        await timedOut;
        assert.equal(await goldOf(game, player), 0);
    });
});
