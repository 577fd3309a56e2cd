import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { Worker } from "node:worker_threads";

import { client, ledger, servers } from "./fixture.js";
import type { Requests } from "./frozen-worker.js";
import { createGame, goldOf, newPlayers } from "./game.js";

test("a function that is frozen after its reply has released its leases", async (t) => {
    const game = await createGame();
    const requests = Array.from({ length: 20 }, () => newPlayers(3));
    const isFrozen = new Int32Array(new SharedArrayBuffer(4));
    const workerData: Requests = { servers, url: game.url, requests, isFrozen };
    const worker = new Worker(new URL("frozen-worker.js", import.meta.url), { workerData });
    t.after(() => worker.terminate());

    for (const players of requests) {
        await once(worker, "message");
        const leases = players.map((player) => ledger.playerLease(player));
        await client.withLease(leases, { waitMs: 10_000 }, () => undefined);
        Atomics.store(isFrozen, 0, 0);
        Atomics.notify(isFrozen, 0);
    }
    assert.equal(await goldOf(game, ...requests.flat()), 60 * 500);
});
