import assert from "node:assert/strict";
import os from "node:os";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { LeaseHeldError, LeaseLostError } from "../src/index.js";
import { Hold } from "../src/leases/hold.js";
import { leaseRequest } from "../src/options.js";
import { blockEventLoop, fixture, LONG, lossOf, RENEWED, waitUntil } from "./fixture.js";

test("a lease excludes others until its release, and the next token is higher", async (t) => {
    const { client, other, stored } = await fixture(t);
    const lease = await client.acquire("spieler:é 1", { metadata: "job 7" });
    const expected = { owner: client.owner, token: lease.token, waiters: 0, metadata: "job 7" };
    assert.deepEqual(await stored(lease.name), expected);
    assert.equal(await client.tryAcquire(lease.name), null);
    await assert.rejects(other.acquire(lease.name), (error) => {
        assert.ok(error instanceof LeaseHeldError);
        assert.equal(error.message, `cannot acquire lease "spieler:é 1": held by ${client.owner}`);
        return error.holder.token === lease.token;
    });

    await lease.release();
    assert.deepEqual([lease.isValid, lease.remainingMs, lease.signal.aborted], [false, 0, false]);
    assert.throws(() => lease.check(), { name: "LeaseLostError", reason: "released" });
    const next = await other.acquire(lease.name);
    assert.ok(Number.isSafeInteger(next.token) && next.token > lease.token);
    await lease.release();
    assert.equal((await stored(lease.name))?.token, next.token);
});

test("withLease and `await using` release after a result and after an error", async (t) => {
    const { client, stored } = await fixture(t);
    assert.equal(await client.withLease("a", (lease) => lease.name), "a");
    assert.equal(await client.withLease("a", undefined, (lease) => lease.name), "a");
    assert.equal(await stored("a"), null);
    const failure = new Error("the work failed");
    await assert.rejects(
        client.withLease("a", { ttlMs: LONG }, () => Promise.reject(failure)),
        failure,
    );
    assert.equal(await stored("a"), null);
    {
        await using lease = await client.acquire("a");
        assert.equal((await stored("a"))?.token, lease.token);
    }
    assert.equal(await stored("a"), null);
});

test("the deadline counts from the send, less the clock rate error and the margin", () => {
    for (const [ttlMs, marginMs] of [
        [100, 10],
        [5000, 100],
        [LONG, 500],
    ] as const) {
        const grant = { sentAt: 1000, waitedMs: 2000, remainingMs: ttlMs };
        const hold = new Hold("a", 1, 1, leaseRequest("a", { ttlMs }), grant);
        const deadline = 1000 + (2000 + ttlMs) * 0.999 - marginMs;
        assert.ok(hold.isHeld(deadline - 0.01));
        assert.ok(!hold.isHeld(deadline + 0.01));
        assert.ok(!hold.isHeld(0), "a loss is permanent");
    }
});

test("a confirmation without a usable time ends the lease", () => {
    for (const field of ["waitedMs", "remainingMs"]) {
        for (const value of [undefined, "OK"]) {
            const grant = { sentAt: 0, waitedMs: 0, remainingMs: LONG, [field]: value };
            assert.ok(!new Hold("a", 1, 1, leaseRequest("a", {}), grant).isHeld(0), `${field}: ${value}`);
        }
    }
});

test("thousands of leases are renewed in a few batches", async (t) => {
    const { client, relay } = await fixture(t);
    const names = Array.from({ length: 2500 }, (_, index) => `lease:${index}`);
    const leases = await Promise.all(names.map((name) => client.acquire(name, { ttlMs: 15_000 })));
    await waitUntil(() => relay.count("lease:2499") > 1 && relay.count("lease:0") > 1);
    assert.ok(relay.count("LEASE.MRENEW") < 20);
    await Promise.all(leases.map((lease) => lease.release()));
});

test("a forced release aborts the signal, and withLease rejects with the loss", async (t) => {
    const { client, redis } = await fixture(t);
    const work = client.withLease("a", { ttlMs: RENEWED }, async ({ signal }) => {
        await redis.call("LEASE.FORCE", "a", "stuck");
        await sleep(LONG, undefined, { signal });
    });
    const message = 'lease "a" is lost: the store ended it (forced:stuck)';
    await assert.rejects(work, { name: "LeaseLostError", leaseName: "a", reason: "forced:stuck", message });
    // Here only the release can find out.
    const unnoticed = client.withLease("b", { ttlMs: LONG }, () => redis.call("LEASE.FORCE", "b"));
    await assert.rejects(unnoticed, { name: "LeaseLostError", reason: "forced" });
});

test("every check sees the loss right after a blocked event loop, before any timer has run", async (t) => {
    const { client } = await fixture(t);
    const acquire = (name: string) => client.acquire(name, { ttlMs: 1000, waitMs: LONG });
    const [a, b, c, d, e] = await Promise.all([acquire("a"), acquire("b"), acquire("c"), acquire("d"), acquire("e")]);
    const [signalOfD, signalOfE] = [d.signal, e.signal];
    blockEventLoop(1000);
    assert.equal(a.isValid, false);
    assert.equal(b.remainingMs, 0);
    assert.throws(() => c.check(), { reason: "deadline" });
    assert.equal(signalOfD.aborted, true);
    assert.throws(() => signalOfE.throwIfAborted(), LeaseLostError);
    await assert.rejects(a.release(), LeaseLostError);

    const blocking = client.withLease("f", { ttlMs: 500, waitMs: LONG }, () => blockEventLoop(500));
    await assert.rejects(blocking, { reason: "deadline" });
});

test(
    "a system suspend ends a lease, and a step of the wall clock does not",
    { skip: os.type() !== "Linux" },
    async (t) => {
        const { client } = await fixture(t);
        const lease = await client.acquire("a", { ttlMs: LONG });
        const [wall, uptime] = [Date.now.bind(Date), os.uptime];
        const wallClock = t.mock.method(Date, "now", () => wall() + 2 * LONG);
        assert.equal(lease.isValid, true);
        wallClock.mock.mockImplementation(() => wall() + 3 * LONG);
        t.mock.method(os, "uptime", () => uptime() + LONG / 1000);
        assert.equal(lease.isValid, false);
    },
);

test("the loss is reported with a renewal in flight, and says why", async (t) => {
    const { client, relay } = await fixture(t);
    const lease = await client.acquire("a", { ttlMs: 1500, waitMs: LONG });
    relay.holdReplies();
    assert.equal((await lossOf(lease)).reason, "deadline");
    relay.resume();
    await assert.rejects(lease.release(), { message: /^lease "a" is lost: its deadline passed before/ });
});

test("a renewal's reply that is read after the deadline revives nothing, and the lease is released", async (t) => {
    const { client, relay } = await fixture(t);
    const lease = await client.acquire("a", { ttlMs: RENEWED });
    relay.onReply = (reply) => {
        // The reply is in the client's socket when the event loop stops.
        if (reply.includes("renewed")) blockEventLoop(lease.remainingMs + 5);
    };
    assert.equal((await lossOf(lease)).reason, "deadline");
    await waitUntil(() => relay.count("LEASE.RELEASE") === 1);
    assert.equal(lease.isValid, false);
});

test("no renewal is sent after release is called, even if the release fails", async (t) => {
    const { client, relay, isFree } = await fixture(t, { operationTimeoutMs: 1 });
    const lease = await client.acquire("a", { ttlMs: 2000, waitMs: LONG });
    relay.goDown();
    await assert.rejects(lease.release(), { message: /release lease "a"/ });
    assert.equal(lease.isValid, false);
    relay.resume();
    await isFree("a");
});

test("maxHoldMs ends a lease that is still being renewed", async (t) => {
    const { client, isFree } = await fixture(t);
    const lease = await client.acquire("a", { ttlMs: LONG, maxHoldMs: 1000, waitMs: LONG });
    assert.ok(lease.remainingMs <= 1000);
    assert.equal((await lossOf(lease)).reason, "max-hold");
    await assert.rejects(lease.release(), LeaseLostError);
    await isFree("a");
});

test("the name expires at the maximum hold, and is not released under the work", async (t) => {
    const { client, relay, redis, isFree } = await fixture(t);
    const work = client.withLease("a", { ttlMs: LONG, maxHoldMs: 5000 }, async (lease) => {
        assert.ok((await redis.pttl("a")) <= 6000, "the holder might freeze now");
        await isFree("a");
        assert.equal(lease.isValid, false);
        assert.deepEqual([relay.count("LEASE.RENEW"), relay.count("LEASE.RELEASE")], [1, 0]);
    });
    await assert.rejects(work, { reason: "max-hold" });
});

test("the minimum hold outlasts the release, the TTL and the client", async (t) => {
    const { client, redis, stored } = await fixture(t);
    assert.equal(await client.withLease(["a", "b"], { minHoldMs: LONG }, () => "done"), "done");
    await client.acquire("c", { minHoldMs: LONG });
    await client.withLease("over", { ttlMs: LONG, minHoldMs: 10 }, () => sleep(20));
    assert.equal(await stored("over"), null);
    await client.close();
    for (const name of ["a", "b", "c"]) {
        const remainingMs = await redis.pttl(name);
        assert.ok(remainingMs > LONG / 2 && remainingMs <= LONG, `${name}: ${remainingMs}`);
    }
});

test("several names are granted together, lost together and released together", async (t) => {
    const { client, other, redis, stored } = await fixture(t);
    const lease = await client.acquire(["b", "a"], { ttlMs: RENEWED });
    const [a, b] = [(await stored("a"))?.token, (await stored("b"))?.token];
    assert.deepEqual(lease.fences, [
        { name: "a", token: a },
        { name: "b", token: b },
    ]);
    assert.equal(lease.tokenOf("b"), b);
    assert.throws(() => lease.tokenOf("c"), RangeError);
    assert.equal(await other.tryAcquire(["c", "a"]), null);
    assert.equal(await stored("c"), null);

    await redis.call("LEASE.FORCE", "b");
    assert.equal((await lossOf(lease)).leaseName, "b");
    assert.equal((await stored("a"))?.token, a, "the work may still be using the other name");
    await assert.rejects(lease.release(), { reason: "forced" });
    assert.equal(await stored("a"), null);
});

test("shared holders have one fencing token, and each releases its own lease", async (t) => {
    const { client, other } = await fixture(t);
    const first = await client.acquire("a", { shared: true });
    const second = await client.acquire("a", { shared: true });
    assert.equal(second.token, first.token);
    await second.release();
    assert.equal(await other.tryAcquire("a"), null);
    await first.release();
    assert.ok((await other.acquire("a")).token > first.token);
});

test("a semaphore grants permits up to its limit", async (t) => {
    const { client } = await fixture(t);
    const two = await client.acquire("a", { limit: 3, permits: 2 });
    assert.equal(await client.tryAcquire("a", { limit: 3, permits: 2 }), null);
    await client.acquire("a", { limit: 3 });
    await assert.rejects(client.acquire("a", { limit: 4 }), {
        name: "RequestRefusedError",
        message: /lease "a".*limit/,
    });
    await two.release();
    await client.acquire("a", { limit: 3, permits: 2 });
});

test("bad arguments name the lease and the cause, and nothing is sent", async (t) => {
    const { client, relay } = await fixture(t);
    const cases: [unknown, unknown, RegExp][] = [
        [undefined, {}, /^TypeError.*name must be of type string, not undefined/],
        ["", {}, /^RangeError.*name must have 1 to 1024 bytes, not 0/],
        ["é".repeat(513), {}, /not 1026/],
        ["\ud83d", {}, /unpaired surrogate/],
        [[], {}, /number of names must be a whole number from 1 to 64/],
        [["a", "a"], {}, /leases "a", "a": a name is listed twice/],
        ["a", 5000, /lease "a": the options must be of type object/],
        ["a", AbortSignal.abort(), /lease "a": the options must be a plain object, not AbortSignal/],
        ["a", Promise.resolve({}), /not Promise/],
        ["a", { ttl: 5000 }, /lease "a": unknown option ttl; use ttlMs,/],
        ["a", { ttlMs: "5000" }, /lease "a": ttlMs must be of type number, not string/],
        ["a", { ttlMs: 5 }, /ttlMs must be a whole number of at least 21, not 5/],
        ["a", { ttlMs: Infinity }, /ttlMs/],
        ["a", { waitMs: NaN }, /waitMs must be a number of at least 0, not NaN/],
        ["a", { signal: new AbortController() }, /signal must be an AbortSignal/],
        ["a", { minHoldMs: Infinity }, /minHoldMs must be a number/],
        ["a", { minHoldMs: 2, maxHoldMs: 1 }, /minHoldMs must not exceed maxHoldMs/],
        ["a", { shared: true, limit: 2 }, /cannot be combined/],
        ["a", { permits: 2 }, /permits requires limit/],
        ["a", { limit: 2, permits: 3 }, /permits must be a whole number from 1 to 2, not 3/],
        ["a", { metadata: "x".repeat(4097) }, /metadata must have 0 to 4096 bytes/],
    ];
    for (const [name, options, error] of cases) {
        await assert.rejects(client.acquire(name as string, options as object), error);
    }
    await assert.rejects(client.withLease("a", {}, undefined as never), /needs a function/);
    assert.doesNotMatch(relay.requests, /LEASE/);
});
