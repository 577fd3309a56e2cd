// Jest runs this file, because it fakes more than node:test does, including process.nextTick.

import { setTimeout as sleep } from "node:timers/promises";

import { expect, jest, test } from "@jest/globals";
import type * as Api from "fence-client";

const LONG = 600_000;

test.each(["before", "after"])("calls work if the timers are faked %s the import", async (when) => {
    jest.resetModules().useRealTimers();
    if (when === "before") jest.useFakeTimers();
    const { FenceClient, Ledger } = jest.requireActual<typeof Api>("fence-client");
    jest.useFakeTimers();

    await using client = await FenceClient.connect(String(process.env.FENCE_SERVERS), { operationTimeoutMs: 60_000 });
    const player = `jest-${process.pid}-${when}`;
    await client.withLease(player, { ttlMs: 6000 }, async (lease) => {
        jest.advanceTimersByTime(LONG);
        expect(await client.tryAcquire(player, { waitMs: 10 })).toBeNull();
        // Only a renewal raises the remaining time.
        let previous = Infinity;
        while (lease.remainingMs <= previous) {
            lease.check();
            previous = lease.remainingMs;
            await sleep(20);
        }
    });

    const ledger = new Ledger(client, String(process.env.DATABASE_URL));
    await ledger.installSchema();
    const reward = { player, event: "quest-1", items: { gold: 500 } };
    expect((await ledger.grant(reward)).outcome).toBe("applied");
    expect((await ledger.transaction(ledger.playerLease(player), (tx) => tx.grant(reward))).outcome).toBe("replayed");
    await ledger.close();
});
