// A serverless function, as a thread. After each reply, it is frozen until its host clears the flag.

import { setImmediate } from "node:timers/promises";
import { parentPort, workerData } from "node:worker_threads";

import { FenceClient, Ledger } from "fence-client";

export interface Requests {
    readonly servers: string;
    readonly url: string;
    /** The players to pay in each request. */
    readonly requests: string[][];
    readonly isFrozen: Int32Array;
}

const { servers, url, requests, isFrozen } = workerData as Requests;
const client = await FenceClient.connect(servers, { operationTimeoutMs: 60_000 });
const ledger = new Ledger(client, url, { ttlMs: 600_000 });

for (const players of requests) {
    for (const player of players) await ledger.grant({ player, event: "quest-1", items: { gold: 500 } });
    await setImmediate();
    Atomics.store(isFrozen, 0, 1);
    parentPort?.postMessage("reply");
    Atomics.wait(isFrozen, 0, 1);
}
await Promise.all([client.close(), ledger.close()]);
