import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { blockEventLoop, fixture, LONG, lossOf, RENEWED, waitUntil } from "./fixture.js";

test("close renews the lease until the work has returned its result", async (t) => {
    const { client, relay, stored } = await fixture(t, { closeTimeoutMs: LONG });
    let closing: Promise<unknown> | undefined;
    let isClosed = false;
    const result = await client.withLease("a", { ttlMs: RENEWED }, async (lease) => {
        closing = client.close().then(() => (isClosed = true));
        await waitUntil(() => relay.count("LEASE.MRENEW") > 0);
        assert.deepEqual([lease.isValid, (await stored("a"))?.token, isClosed], [true, lease.token, false]);
        return "done";
    });
    await closing;
    assert.deepEqual([result, await stored("a")], ["done", null]);
});

test("the work's caller has its result when close returns", async (t) => {
    const { client } = await fixture(t, { closeTimeoutMs: LONG });
    const events: string[] = [];
    let closing: Promise<unknown> | undefined;
    await client.withLease("a", { ttlMs: LONG }, async () => {
        closing = client.close().then(() => events.push("exit"));
        await sleep(10);
    });
    events.push("acknowledge");
    await closing;
    assert.deepEqual(events, ["acknowledge", "exit"]);
});

test("work that stops at the signal rejects with its reason, and its lease is released", async (t) => {
    const { client, stored } = await fixture(t, { closeTimeoutMs: LONG });
    const work = client.withLease("a", { ttlMs: LONG }, ({ signal }) => {
        void client.close();
        return sleep(LONG, undefined, { signal });
    });
    await assert.rejects(work, { name: "LeaseLostError", reason: "closed" });
    assert.equal(await stored("a"), null);
});

test("work that returns at the signal is not taken for complete", async (t) => {
    const { client, stored } = await fixture(t, { closeTimeoutMs: LONG });
    const work = client.withLease("a", { ttlMs: LONG }, async (lease) => {
        void client.close();
        await lossOf(lease);
        assert.deepEqual([lease.isValid, (await stored("a"))?.token], [true, lease.token]);
    });
    await assert.rejects(work, { name: "LeaseLostError", reason: "closed" });
    assert.equal(await stored("a"), null);
});

test("after the close timeout, the lease is lost and left to expire at its minimum hold", async (t) => {
    const { client, relay, warnings, redis } = await fixture(t, { closeTimeoutMs: 0 });
    const work = client.withLease("a", { minHoldMs: LONG }, async (lease) => {
        void client.close();
        await waitUntil(() => relay.open === 0);
        assert.equal(lease.isValid, false);
    });
    await assert.rejects(work, { name: "LeaseLostError", reason: "closed" });
    assert.ok((await redis.pttl("a")) > LONG / 2);
    assert.match(warnings.join(), /^FenceError: lease "a" is left to expire: .* within closeTimeoutMs$/);
});

test("work that awaits close is abandoned at the close timeout", async (t) => {
    const { client, relay, warnings } = await fixture(t, { closeTimeoutMs: 50 });
    const work = client.withLease("a", { ttlMs: LONG }, () => client.close());
    await assert.rejects(work, { name: "LeaseLostError", reason: "closed" });
    assert.match(warnings.join(), /did not end within closeTimeoutMs/);
    await waitUntil(() => relay.open === 0);
});

test("close waits for the work when another client's work awaits it", async (t) => {
    const { client, other, stored } = await fixture(t, { closeTimeoutMs: LONG });
    let afterClose: Promise<unknown> | undefined;
    const work = client.withLease("a", { ttlMs: LONG }, async (lease) => {
        afterClose = other.withLease("b", { ttlMs: LONG }, async () => {
            await client.close();
            return stored("a");
        });
        await lossOf(lease);
        await sleep(100);
    });
    await assert.rejects(work, { reason: "closed" });
    assert.equal(await afterClose, null);
});

test("a late renewal does not release the lease under its work", async (t) => {
    const { client, relay } = await fixture(t);
    const work = client.withLease("a", { ttlMs: RENEWED }, async (lease) => {
        relay.onReply = (reply) => {
            if (reply.includes("renewed")) blockEventLoop(lease.remainingMs + 5);
        };
        await lossOf(lease);
        // Two round trips, so that a release would have passed the relay.
        await client.acquire("b", { ttlMs: LONG });
        await client.acquire("c", { ttlMs: LONG });
        assert.equal(relay.count("LEASE.RELEASE"), 0);
    });
    await assert.rejects(work, { reason: "deadline" });
    await waitUntil(() => relay.count("LEASE.RELEASE") === 1);
});

test("the result of the ledger's work stands after a loss", async (t) => {
    const { client, redis } = await fixture(t);
    const result = await client.runScoped("a", { ttlMs: LONG }, async () => {
        await redis.call("LEASE.FORCE", "a");
        return "committed";
    });
    assert.equal(result, "committed");
});
