import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";

import { DelayedReleases, RELEASE_DELAY_MS } from "../src/delayed-releases.js";
import { leaseRequest } from "../src/options.js";
import { fixture, LONG } from "./fixture.js";

/** A client that counts as busy however slow the host is. `acquire` takes a lease as the ledger's grants do. */
async function busyFixture(t: TestContext) {
    t.mock.method(DelayedReleases.prototype, "isBusy", () => true);
    const delay = t.mock.method(DelayedReleases.prototype, "delay");
    const parts = await fixture(t);
    const acquire = async (name: string, waitMs = 0) => {
        const result = await parts.client.acquireScoped(leaseRequest(name, { ttlMs: LONG, waitMs }));
        assert.ok("lease" in result, "the name is held");
        return result;
    };
    return { ...parts, acquire, delays: () => delay.mock.callCount() };
}

test("a client is busy only just after a release", () => {
    const releases = new DelayedReleases();
    assert.equal(releases.isBusy(0), false);
    releases.recordRelease(10);
    assert.equal(releases.isBusy(10), true);
    assert.equal(releases.isBusy(10 + RELEASE_DELAY_MS), false);
});

test("a delayed release precedes the next acquire, or is sent by itself", async (t) => {
    const { acquire, delays, isFree } = await busyFixture(t);
    for (let turn = 0; turn < 20; turn++) void (await acquire("a")).end();
    assert.equal(delays(), 20);
    await isFree("a");
});

test("closing sends delayed releases, and delays no further ones", async (t) => {
    const { acquire, client, stored } = await busyFixture(t);
    const [a, b] = await Promise.all([acquire("a"), acquire("b")]);
    void a.end();
    b.lease.signal.addEventListener("abort", () => void b.end());
    await client.close();
    assert.deepEqual([await stored("a"), await stored("b")], [null, null]);
});

test("an awaited release is not delayed, nor is that of a name with a wait", async (t) => {
    const { acquire, client, delays, waiters, isFree } = await busyFixture(t);
    await client.withLease("a", {}, () => undefined);
    const first = await acquire("a");
    const waiting = acquire("a", LONG);
    await waiters("a", 1);
    void first.end();
    void (await waiting).end();
    await isFree("a");
    assert.equal(delays(), 0);
});
