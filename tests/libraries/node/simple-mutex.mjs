// simple-redis-mutex against the nodes in LEASE_NODES. Contenders use different nodes.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import { after, test } from "node:test";

// Unlike import, require searches NODE_PATH.
const require = createRequire(import.meta.url);
const { createClient } = require("redis");
const { lock, tryLock } = require("simple-redis-mutex");

const nodes = process.env.LEASE_NODES.trim().split("\n");
const connect = (line) => createClient({ url: `redis://${line.split(" ")[0]}` }).connect();
const [first, last] = await Promise.all([nodes[0], nodes.at(-1)].map(connect));
after(() => Promise.all([first.close(), last.close()]));

test("a release wakes a waiter, which gets a higher token", { timeout: 60_000 }, async () => {
  const name = randomUUID();
  const key = `@simple-redis-mutex:lock-${name}`;
  const token = async () => last.sendCommand(["LEASE.TOKEN", key, await last.get(key)]);
  const release = await lock(first, name);
  const before = await token();
  await release.refreshTimeout();

  // Without polling, only the release's message can wake the waiter. Its first attempt precedes the tryLock.
  const waiting = lock(last, name, { pollingInterval: null });
  assert.equal((await tryLock(last, name))[0], false);
  await release();
  const next = await waiting;
  assert.ok((await token()) > before);
  await next();
  assert.equal(await first.exists(key), 0);
});
