// Every class of redis-semaphore against the nodes in LEASE_NODES. Contenders use different nodes.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import { after, describe, test } from "node:test";

import { waitUntil } from "./wait.mjs";

// Unlike import, require searches NODE_PATH.
const require = createRequire(import.meta.url);
const { Redis } = require("ioredis");
const library = require("redis-semaphore");

const clients = process.env.LEASE_NODES.trim()
  .split("\n")
  .map((line) => new Redis(`redis://${line.split(" ")[0]}`));
const [store] = clients;
after(() => clients.forEach((client) => client.disconnect()));

// The constructor's limit and permits, and how many holders they admit.
const KINDS = {
  Mutex: { limits: [], holders: 1 },
  Semaphore: { limits: [3], holders: 3 },
  MultiSemaphore: { limits: [5, 2], holders: 2 },
};

function suite(kind, redlock) {
  const { limits, holders } = KINDS[kind];
  const Class = library[redlock ? `Redlock${kind}` : kind];
  const keyOf = (name) => `${kind === "Mutex" ? "mutex" : "semaphore"}:${name}`;
  let turn = 0;
  const create = (name, options) => {
    const client = clients[turn++ % clients.length];
    const defaults = { lockTimeout: 60_000, acquireTimeout: 30_000, refreshInterval: 0 };
    return new Class(redlock ? [client] : client, name, ...limits, { ...defaults, ...options });
  };
  const once = (name, options) => create(name, { acquireAttemptsLimit: 1, ...options });
  const fill = async (name, options) => {
    const locks = Array.from({ length: holders }, () => once(name, options));
    for (const lock of locks) assert.equal(await lock.tryAcquire(), true);
    return locks;
  };
  const releaseAll = async (name, locks) => {
    await Promise.all(locks.map((lock) => lock.release()));
    assert.equal(await store.exists(keyOf(name)), 0);
  };

  test("admits exactly its limit of simultaneous contenders", async () => {
    const name = randomUUID();
    const locks = Array.from({ length: 9 }, () => once(name));
    const results = await Promise.all(locks.map((lock) => lock.tryAcquire()));
    assert.equal(results.filter(Boolean).length, holders);
    await releaseAll(name, locks);
  });

  test("admits a waiter after a release", async () => {
    const name = randomUUID();
    const [first, ...others] = await fill(name);
    const waiter = create(name);
    const acquired = waiter.acquire();
    assert.equal(await once(name).tryAcquire(), false);
    assert.equal(waiter.isAcquired, false);
    await first.release();
    await acquired;
    await releaseAll(name, [waiter, ...others]);
  });

  test("extends itself and reports a loss", async () => {
    const name = randomUUID();
    let lost;
    const lock = create(name, { refreshInterval: 50, onLockLost: (error) => (lost = error) });
    await lock.acquire();
    assert.equal(await store.pexpire(keyOf(name), 20_000), 1);
    await waitUntil("an extension", async () => (await store.pttl(keyOf(name))) > 20_000);
    assert.equal(lost, undefined);
    await store.del(keyOf(name));
    await waitUntil("the loss is reported", () => lost);
    assert.ok(lost instanceof library.LostLockError);
  });

  test("replaces expired holders, whose release then frees nothing", async () => {
    const name = randomUUID();
    const expired = await fill(name, { lockTimeout: 200 });
    const successors = Array.from({ length: holders }, () => create(name));
    await waitUntil("they expire", async () => (await store.exists(keyOf(name))) === 0);
    await Promise.all(successors.map((lock) => lock.acquire()));
    await Promise.all(expired.map((lock) => lock.release()));
    assert.equal(await once(name).tryAcquire(), false);
    await releaseAll(name, successors);
  });

  if (kind !== "Mutex") return;
  test("has a token that an extension keeps and the next holder exceeds", async () => {
    const name = randomUUID();
    const token = (lock) => store.call("LEASE.TOKEN", keyOf(name), lock.identifier);
    const [first] = await fill(name);
    const before = await token(first);
    assert.ok(before > 0);
    assert.equal(await once(name, { identifier: first.identifier, acquiredExternally: true }).tryAcquire(), true);
    assert.equal(await token(first), before);
    await first.release();
    const [second] = await fill(name);
    assert.ok((await token(second)) > before);
    await releaseAll(name, [second]);
  });
}

describe("redis-semaphore", { concurrency: true }, () => {
  for (const kind of Object.keys(KINDS)) {
    describe(kind, () => suite(kind, false));
    describe(`Redlock${kind}`, () => suite(kind, true));
  }
});
