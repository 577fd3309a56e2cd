import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { ClientClosedError, FenceClient } from "../src/index.js";
import type { Hold } from "../src/leases/hold.js";
import { Watchdog } from "../src/leases/watchdog.js";
import { Task } from "../src/runtime/task.js";
import { Attempts } from "../src/transport/attempts.js";
import { CallError } from "../src/transport/connection.js";
import { blockEventLoop, fixture, LONG, lossOf, RENEWED, waitUntil } from "./fixture.js";

const PATIENT = { ttlMs: LONG, waitMs: Infinity };

test("a wait that ends reports the holder", async (t) => {
    const { client, other, waiters } = await fixture(t);
    await other.acquire("a", PATIENT);
    const message = `cannot acquire lease "a": still held by ${other.owner} after a wait of 100 ms`;
    await assert.rejects(client.acquire("a", { waitMs: 100 }), { name: "LeaseHeldError", message });
    await waiters("a", 0);
});

test("a wait longer than the TTL gives a valid lease, and holds up no renewal", async (t) => {
    const { client, other, relay, waiters } = await fixture(t);
    const first = await other.acquire("a", PATIENT);
    const waiting = client.acquire("a", { ttlMs: RENEWED, waitMs: LONG });
    await waiters("a", 1);
    const renewed = await client.acquire("b", { ttlMs: RENEWED });
    await waitUntil(() => relay.count("LEASE.MRENEW") > 3);
    await first.release();
    assert.deepEqual([(await waiting).isValid, renewed.isValid], [true, true]);
    assert.equal(relay.count("LEASE.CANCEL"), 0);
});

test("an aborted wait leaves the queue", async (t) => {
    const { client, other, stored, waiters } = await fixture(t);
    const first = await other.acquire("a", PATIENT);
    const controller = new AbortController();
    const waiting = client.acquire("a", { ...PATIENT, signal: controller.signal });
    await waiters("a", 1);
    const reason = new Error("shutdown");
    controller.abort(reason);
    await assert.rejects(waiting, reason);
    await assert.rejects(client.acquire("b", { signal: controller.signal }), reason);
    await waiters("a", 0);
    await first.release();
    assert.deepEqual([await stored("a"), await stored("b")], [null, null]);
});

test("an acquire that is aborted after its grant leaves none of its names held", async (t) => {
    const { client, relay, stored, isFree } = await fixture(t);
    const controller = new AbortController();
    relay.holdReplies();
    const acquiring = client.acquire(["a", "b"], { ...PATIENT, signal: controller.signal });
    await waitUntil(() => stored("b"));
    controller.abort();
    await assert.rejects(acquiring, { name: "AbortError" });
    relay.resume();
    await Promise.all([isFree("a"), isFree("b")]);
});

test("an acquire without an answer is unknown and is cancelled; one that was never sent is unavailable", async (t) => {
    const { client, relay, stored, isFree } = await fixture(t, { operationTimeoutMs: 3000 });
    relay.holdReplies();
    const acquiring = client.acquire("a", { ttlMs: LONG });
    await waitUntil(() => stored("a"));
    relay.goDown();
    await assert.rejects(acquiring, { name: "OutcomeUnknownError", message: /acquire lease "a" may or may not/ });
    relay.resume();
    await isFree("a");

    relay.goDown();
    await waitUntil(() => relay.open === 0);
    await client.tryAcquire("c").catch(() => undefined);
    const message = /^cannot acquire lease "b": the store is unavailable: 127.0.0.1:\d+: /;
    await assert.rejects(client.acquire("b"), { name: "StoreUnavailableError", message });
});

test("an attempt that follows a silent one gets only the time that is left", async () => {
    const attempts = new Attempts(() => "test", LONG);
    await attempts.failed(new CallError("no reply", "unreachable", true), new Task());
    assert.ok(attempts.timeoutMs(2 * LONG) < LONG);
    assert.equal(attempts.timeoutMs(2000), 2000);
    await attempts.failed(new CallError("LIMIT", "busy"), new Task());
    assert.equal(attempts.timeoutMs(2 * LONG), 2 * LONG);
});

test("a grant that arrives after its deadline is not returned, and a wait asks again", async (t) => {
    const { client, relay } = await fixture(t);
    const delayNextGrant = () => {
        relay.onReply = (reply) => {
            if (!reply.includes("granted")) return;
            relay.onReply = undefined;
            blockEventLoop(1000);
        };
    };
    delayNextGrant();
    await assert.rejects(client.acquire("a", { ttlMs: 1000 }), { name: "LeaseLostError", reason: "deadline" });
    delayNextGrant();
    assert.ok((await client.acquire("b", { ttlMs: 1000, waitMs: LONG })).isValid);
    assert.ok(relay.count("LEASE.CANCEL") >= 2);
});

test("a wait whose grant ended before its reply arrived asks again", async (t) => {
    const { client, relay, redis, stored } = await fixture(t);
    relay.holdReplies();
    const acquiring = client.acquire("a", PATIENT);
    await waitUntil(() => stored("a"));
    const [, forced] = (await redis.call("LEASE.FORCE", "a")) as [string, number];
    relay.breakConnections();
    relay.resume();
    assert.ok((await acquiring).token > forced);
});

test("a wait outlasts an outage that is longer than the operation timeout, and warns of it", async (t) => {
    const { client, other, relay, warnings, waiters } = await fixture(t, { operationTimeoutMs: 500 });
    const first = await other.acquire("a", PATIENT);
    const waiting = client.acquire("a", PATIENT);
    await waiters("a", 1);
    relay.goDown();
    await waitUntil(() => warnings.length > 0);
    assert.match(String(warnings[0]), /cannot acquire lease "a" yet, retrying until the wait ends: 127.0.0.1/);
    await first.release();
    relay.resume();
    assert.ok((await waiting).token > first.token);
});

test("a full store refuses an acquire, and a wait outlasts it", async (t) => {
    const { client, other, relay } = await fixture(t, { operationTimeoutMs: 3000 }, ["--max-leases", "1"]);
    const first = await other.acquire("a", PATIENT);
    const waiting = client.acquire("b", PATIENT);
    await assert.rejects(client.acquire("c"), { name: "RequestRefusedError", code: "LIMIT" });
    assert.ok(relay.count("\nb") > 1);
    await first.release();
    await waiting;
});

test("a server at its connection limit costs neither a lease nor a wait", async (t) => {
    // One connection for each of the fixture's clients.
    const { client, other, relay } = await fixture(t, {}, ["--max-connections", "3"]);
    let replies = "";
    relay.onReply = (reply) => (replies += reply);
    const first = await other.acquire("a", PATIENT);
    const waiting = client.acquire("a", PATIENT);
    const renewed = await client.acquire("b", { ttlMs: RENEWED });
    await waitUntil(() => relay.count("LEASE.MRENEW") > 1);
    await waitUntil(() => replies.includes("max number of clients reached"));
    await first.release();
    await waiting;
    await renewed.release();
});

test("close ends the waits, leaves plain leases to expire, and closes every connection", async (t) => {
    const { client, other, relay, stored, waiters, warnings } = await fixture(t);
    await other.acquire("a", PATIENT);
    const waiting = assert.rejects(client.acquire("a", PATIENT), ClientClosedError);
    const lease = await client.acquire("b", PATIENT);
    await client.acquire("d", PATIENT);
    await waiters("a", 1);
    await client.close();
    await waiting;
    await assert.rejects(lease.release(), { reason: "closed" });
    assert.deepEqual([(await stored("a"))?.waiters, (await stored("b"))?.token], [0, lease.token]);
    assert.deepEqual(
        warnings.map(({ message }) => message.split(":")[0]),
        ['lease "b" is left to expire', 'lease "d" is left to expire'],
    );
    assert.throws(() => lease.signal.throwIfAborted(), { reason: "closed" });
    await assert.rejects(client.acquire("c"), { message: 'cannot acquire lease "c": the client is closed' });
    await waitUntil(() => relay.open === 0);
});

test("a renewal that is answered during close does not release a plain lease", async (t) => {
    const { client, relay, warnings } = await fixture(t);
    const lease = await client.acquire("a", { ttlMs: RENEWED });
    let closing: Promise<void> | undefined;
    // Scoped work keeps the connections open.
    await client.runScoped("scoped", PATIENT, async () => {
        relay.holdReplies();
        await waitUntil(() => relay.count("LEASE.MRENEW") > 0);
        closing = client.close();
        await lossOf(lease);
        relay.resume();
        await sleep(200);
        assert.equal(relay.count("LEASE.RELEASE"), 0);
    });
    await closing;
    assert.equal(warnings.length, 1);
});

test("close releases a lease that has not reached its caller", async (t) => {
    const { store, stored } = await fixture(t);
    const outcomes = new Set<boolean>();
    // The client closes 0, 1, 2, .. microtasks after it has begun to renew the lease.
    for (let ticks = 0; !outcomes.has(true); ticks++) {
        const client = await FenceClient.connect(store.address, { onWarning: () => undefined });
        const closed = new Promise((resolve) => {
            const watch = t.mock.method(Watchdog.prototype, "watch", function (this: Watchdog, hold: Hold) {
                watch.mock.restore();
                this.watch(hold);
                let later = Promise.resolve();
                for (let tick = 0; tick < ticks; tick++) later = later.then();
                resolve(later.then(() => client.close()));
            });
        });
        const lease = await client.acquire(`lease-${ticks}`, PATIENT).catch(() => null);
        await closed;
        assert.equal((await stored(`lease-${ticks}`))?.token, lease?.token);
        outcomes.add(lease !== null);
    }
    assert.ok(outcomes.has(false));
});
