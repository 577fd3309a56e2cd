import assert from "node:assert/strict";
import dns from "node:dns";
import os from "node:os";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { FenceClient } from "../src/index.js";
import { blockEventLoop, fixture, LONG, Relay } from "./fixture.js";

const PATIENT = { ttlMs: LONG, waitMs: Infinity };
/** Only Linux has several loopback addresses by default. */
const ON_LINUX = { skip: os.type() !== "Linux" };

test("connect waits for a store that starts late, and create needs none", async (t) => {
    const { store } = await fixture(t);
    const relay = new Relay(store.address);
    t.after(() => relay.close());
    const address = await relay.listen();
    relay.goDown();
    const connecting = FenceClient.connect(address, { operationTimeoutMs: LONG });
    await using created = FenceClient.create(address, { operationTimeoutMs: 300 });
    await assert.rejects(created.acquire("a"), { name: "StoreUnavailableError" });
    relay.resume();
    await using connected = await connecting;
    await created.acquire("a", PATIENT);
    assert.equal(await connected.tryAcquire("a"), null);
});

test("connect does not retry a wrong cluster id", async (t) => {
    const { store } = await fixture(t);
    const options = { clusterId: "0123456789abcdef", operationTimeoutMs: LONG, onWarning: () => undefined };
    await assert.rejects(FenceClient.connect(store.address, options), /pinned to cluster 0123456789abcdef/);
});

test("a blocked event loop fails neither connect nor a first call", async (t) => {
    const { store } = await fixture(t);
    const options = { operationTimeoutMs: 2000 };
    const connecting = FenceClient.connect(store.address, options);
    await using created = FenceClient.create(store.address, options);
    const acquiring = created.acquire("a", { ttlMs: LONG });
    blockEventLoop(2200);
    await using connected = await connecting;
    await acquiring;
    assert.equal(await connected.tryAcquire("a"), null);
});

test("no wait is sent on a pooled connection that was dropped", async (t) => {
    const { client, other, relay, waiters } = await fixture(t, { requestTimeoutMs: 2000 });
    await other.acquire("a", PATIENT);
    while (relay.count("WAIT") === 0) await client.tryAcquire("a", { waitMs: 100 });
    await sleep(100);
    relay.requests = "";
    relay.onReply = (reply) => {
        if (!reply.includes("held")) return;
        relay.onReply = undefined;
        relay.dropSilently();
    };
    void client.acquire("a", PATIENT).catch(() => undefined);
    await waiters("a", 1);
    assert.match(relay.requests.split("WAIT")[0] ?? "", /INFO/i, "the first wait follows a new handshake");
});

test("a wait whose connection is dropped still gets its grant", async (t) => {
    const { client, other, relay, waiters } = await fixture(t, { requestTimeoutMs: 2000 });
    const first = await other.acquire("a", PATIENT);
    const waiting = client.acquire("a", { ttlMs: LONG, waitMs: 20_000 });
    await waiters("a", 1);
    relay.dropSilently();
    await first.release();
    assert.ok((await waiting).isValid);
    assert.ok(relay.count("WAIT") > 1, "it asked again before the wait ended");
});

test("every address of a host is tried, whether a dead one refuses or is silent", ON_LINUX, async (t) => {
    const { store } = await fixture(t);
    const [silent, first, second] = [new Relay(store.address), new Relay(store.address), new Relay(store.address)];
    t.after(() => [silent, first, second].forEach((relay) => relay.close()));
    const port = Number((await silent.listen("127.0.0.3")).split(":")[1]);
    await first.listen("127.0.0.4", port);
    await second.listen("127.0.0.5", port);
    silent.holdReplies();
    const addresses = [2, 3, 4, 5].map((last) => ({ address: `127.0.0.${last}`, family: 4 }));
    t.mock.method(dns, "lookup", (_host: string, _options: unknown, callback: () => void) => {
        process.nextTick(callback, null, addresses);
    });

    const options = { requestTimeoutMs: 500, operationTimeoutMs: 30_000 };
    await using client = await FenceClient.connect(`localhost:${port}`, options);
    const lease = await client.acquire("a", { ttlMs: LONG });
    first.holdReplies();
    await lease.release();
    assert.ok(second.count("LEASE.RELEASE") > 0);
});

for (const fault of ["fail", "hang"]) {
    test(`while lookups ${fault}, a client reconnects to the last good address`, async (t) => {
        const { store } = await fixture(t);
        const relay = new Relay(store.address);
        t.after(() => relay.close());
        const address = (await relay.listen()).replace("127.0.0.1", "localhost");
        let works = true;
        t.mock.method(dns, "lookup", (_host: string, _options: unknown, callback: () => void) => {
            if (works) process.nextTick(callback, null, [{ address: "127.0.0.1", family: 4 }]);
            else if (fault === "fail") process.nextTick(callback, new Error("getaddrinfo EAI_AGAIN"));
        });

        await using client = await FenceClient.connect(address, { operationTimeoutMs: 30_000 });
        works = false;
        relay.goDown();
        relay.resume();
        assert.ok((await client.acquire("a", { ttlMs: LONG })).isValid);
    });
}
