import assert from "node:assert/strict";
import { EventEmitter, getEventListeners } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { LeaseHeldError, type LeaseOptions } from "../src/index.js";
import { blockEventLoop, fixture, LONG, RENEWED, waitUntil } from "./fixture.js";

const PATIENT = { ttlMs: LONG, waitMs: Infinity };

function numbers(count: number): number[] {
    return Array.from({ length: count }, (_, index) => index);
}

async function errorOf(call: Promise<unknown>): Promise<Error> {
    return call.then(
        () => assert.fail("the call succeeded"),
        (error: unknown) => error as Error,
    );
}

test("calls for one name are granted in order, with one waiter at the store and one request each", async (t) => {
    const { client, other, relay, stored, waiters } = await fixture(t);
    const first = await other.acquire("a", PATIENT);
    const order: number[] = [];
    const calls = numbers(300).map((number) => client.withLease("a", PATIENT, () => order.push(number)));
    await waiters("a", 1);
    await client.acquire("b", PATIENT);
    assert.equal((await stored("a"))?.waiters, 1);
    await first.release();
    await Promise.all(calls);
    assert.deepEqual(order, numbers(300));
    assert.equal(relay.count("LEASE.ACQUIRE"), 300 + 2);
});

test("calls for overlapping names in mixed modes all finish, and none overtakes one that excludes it", async (t) => {
    const { client } = await fixture(t);
    const sets = [["a"], ["a", "b"], ["c", "b"], ["b"], ["c", "a"], ["c"], ["b", "a", "c"]];
    const calls = numbers(210).map((number) => ({
        names: sets[number % 7] ?? [],
        shared: number % 5 < 3,
        isDone: false,
    }));
    const running = calls.map((call, number) =>
        client.withLease(call.names, { ...PATIENT, shared: call.shared }, () => {
            for (const earlier of calls.slice(0, number)) {
                const overlaps = earlier.names.some((name) => call.names.includes(name));
                assert.ok(earlier.isDone || !overlaps || (earlier.shared && call.shared), `call ${number}`);
            }
            call.isDone = true;
        }),
    );
    await Promise.all(running);
});

test("uncontended shared and semaphore calls ask together", async (t) => {
    const { client, relay } = await fixture(t);
    relay.holdReplies();
    const modes: LeaseOptions[] = [{ shared: true }, { limit: 20 }];
    const calls = modes.flatMap((mode, name) =>
        numbers(20).map(() => client.acquire(`${name}`, { ...PATIENT, ...mode })),
    );
    await waitUntil(() => relay.count("LEASE.LOCK") === 40);
    relay.resume();
    assert.ok((await Promise.all(calls)).every((lease) => lease.isValid));
});

test("a full semaphore has one waiter at the store, and serves the others in order", async (t) => {
    const { client, waiters } = await fixture(t);
    const calls = numbers(20).map(() => client.acquire("a", { ...PATIENT, limit: 2 }));
    for (const [number, call] of calls.entries()) {
        const lease = await call;
        await waiters("a", number < 18 ? 1 : 0);
        assert.ok(lease.isValid);
        await lease.release();
    }
});

test("waits that end in the client's queue share an answer that names the holder or the outage", async (t) => {
    const { client, other, relay, waiters } = await fixture(t, { operationTimeoutMs: 500 });
    const { token } = await other.acquire("a", PATIENT);
    void errorOf(client.acquire("a", PATIENT));
    await waiters("a", 1);
    const crowd = (): Promise<Error[]> =>
        Promise.all(numbers(500).map(() => errorOf(client.acquire("a", { waitMs: 20 }))));

    relay.holdReplies();
    const ending = crowd();
    await sleep(50);
    await waitUntil(() => relay.count("LEASE.ACQUIRE") > 2);
    relay.resume();
    for (const error of await ending) assert.ok(error instanceof LeaseHeldError && error.holder.token === token);
    assert.equal(relay.count("LEASE.ACQUIRE"), 3);

    relay.goDown();
    await errorOf(client.acquire("b"));
    for (const error of await crowd()) assert.equal(error.name, "StoreUnavailableError");
});

test("one signal aborts many queued calls with one listener and one cancel", async (t) => {
    const { client, other, relay, waiters } = await fixture(t);
    const first = await other.acquire("a", PATIENT);
    const controller = new AbortController();
    const { signal } = controller;
    const aborted = numbers(100).map(() => errorOf(client.acquire("a", { ...PATIENT, signal })));
    const last = client.acquire("a", { ttlMs: LONG, waitMs: 2 ** 40 });
    await waiters("a", 1);
    assert.equal(getEventListeners(signal, "abort").length, 1);
    controller.abort();
    for (const error of await Promise.all(aborted)) assert.equal(error, signal.reason);
    assert.equal(getEventListeners(signal, "abort").length, 0);
    await first.release();
    await last;
    await client.close();
    assert.equal(relay.count("LEASE.CANCEL"), 1);
});

test("a polyfill's signal aborts a wait", async (t) => {
    const { client, other, waiters } = await fixture(t);
    const first = await other.acquire("a", PATIENT);
    const emitter = new EventEmitter();
    const signal = {
        reason: new Error("stopped"),
        throwIfAborted: () => undefined,
        addEventListener: emitter.on.bind(emitter),
        removeEventListener: emitter.off.bind(emitter),
    } as unknown as AbortSignal;
    const aborted = errorOf(client.acquire("a", { ...PATIENT, signal }));
    await waiters("a", 1);
    emitter.emit("abort");
    const [error] = await Promise.all([aborted, first.release()]);
    assert.equal(error, signal.reason);
});

test("a lease is renewed and a wait ends under mock timers", async (t) => {
    const { client, relay } = await fixture(t);
    t.mock.timers.enable();
    await client.acquire("a", { ttlMs: RENEWED });
    await new Promise<void>((resolve) => {
        relay.onReply = (reply) => {
            if (reply.includes("renewed")) resolve();
        };
    });
    assert.equal(await client.tryAcquire("a", { waitMs: 10 }), null);
});

test("a fake performance clock ends no lease", async (t) => {
    const { client } = await fixture(t);
    const lease = await client.acquire("a", { ttlMs: LONG });
    const later = performance.now() + 2 * LONG;
    t.mock.method(performance, "now", () => later);
    assert.doesNotThrow(() => lease.check());
});

test("waits for more names than there are connections poll, with one warning", async (t) => {
    const { client, other, relay, warnings, waiters } = await fixture(t, { maxWaitConnections: 2 });
    const [early, late] = [await other.acquire(["a", "b", "c"], PATIENT), await other.acquire("d", PATIENT)];
    const calls = ["a", "b", "c", "d"].map((name) => client.acquire(name, PATIENT));
    await waiters("b", 1);
    await waitUntil(() => relay.count("\nd") > 1);
    await late.release();
    await calls[3];
    assert.ok(relay.open <= 2 + 2);
    await early.release();
    await Promise.all(calls);
    assert.equal(warnings.length, 1);
    assert.match(String(warnings[0]), /more than 2 names.*raise maxWaitConnections/);
});

test("acquires in flight are bounded, a release passes the others, and their queueing is not a timeout", async (t) => {
    const { client, relay, isFree } = await fixture(t, { operationTimeoutMs: 1 });
    const lease = await client.acquire("a", PATIENT);
    relay.holdReplies();
    const calls = numbers(1000).map((number) => client.acquire(`free-${number}`, { ttlMs: LONG }));
    const releasing = lease.release();
    await isFree("a");
    assert.equal(relay.count("LEASE.ACQUIRE"), 1 + 256);
    // The second connection is for renewals.
    await waitUntil(() => relay.open === 2);
    relay.resume();
    await Promise.all([releasing, ...calls]);
});

test("a slow loop that starts calls does not use up the TTL of the first", async (t) => {
    const { other } = await fixture(t);
    const first = other.acquire("a", { ttlMs: 4000 });
    blockEventLoop(4000);
    assert.ok((await first).isValid);
});

test("during an outage, queued acquires fail although endless waits have all the slots", async (t) => {
    const { client, relay } = await fixture(t, { operationTimeoutMs: 300 });
    relay.goDown();
    const waits = numbers(256).map((number) => client.acquire(`wait-${number}`, PATIENT));
    const errors = await Promise.all(numbers(500).map((number) => errorOf(client.acquire(`free-${number}`))));
    for (const error of errors) assert.equal(error.name, "StoreUnavailableError");
    relay.resume();
    await Promise.all(waits);
});

test("an unanswered attempt that arrives after its retry has queued does not end the wait", async (t) => {
    const { client, other, relay, redis, waiters } = await fixture(t, { owner: "waiter" });
    const first = await other.acquire("a", PATIENT);
    relay.holdReplies();
    const waiting = client.acquire("a", PATIENT);
    await waitUntil(() => relay.count("REQ") === 1);
    relay.breakConnections();
    relay.resume();
    await waiters("a", 1);

    const requestId = /REQ\r\n\$\d+\r\n(\S+)/.exec(relay.requests)?.[1] ?? "";
    await redis.call("LEASE.ACQUIRE", "a", "waiter", LONG, "REQ", requestId);
    const [lease] = await Promise.all([waiting, first.release()]);
    assert.ok(lease.token > first.token);
});
