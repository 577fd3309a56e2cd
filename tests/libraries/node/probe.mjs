// The failover probe for ioredis, ioredis6 or node-redis, as the argument says; see tests/clients/failover.py.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

// Unlike import, require searches NODE_PATH.
const require = createRequire(import.meta.url);
const password = process.env.LEASE_PASSWORD;
const ca = process.env.LEASE_CA_FILE && readFileSync(process.env.LEASE_CA_FILE);
const sentinels = process.env.LEASE_SENTINELS.split(",").map((address) => {
  const [host, port] = address.split(":");
  return { host, port: Number(port) };
});
const log = (error) => console.error(`log: ${error}`);

function ioredis(module) {
  const { Redis } = require(module);
  const client = new Redis({
    name: "lease-store",
    sentinels,
    password,
    sentinelPassword: password,
    sentinelCommandTimeout: 500,
    connectTimeout: 1000,
    socketTimeout: 1000,
    ...(ca && { tls: { ca }, sentinelTLS: { ca }, enableTLSForSentinelMode: true }),
  }).on("error", log);
  return (...command) => client.call(...command);
}

async function nodeRedis() {
  const socket = { connectTimeout: 1000, socketTimeout: 1000, ...(ca && { tls: true, ca }) };
  const options = { password, pingInterval: 250, socket };
  const client = require("redis").createSentinel({
    name: "lease-store",
    sentinelRootNodes: sentinels,
    nodeClientOptions: options,
    sentinelClientOptions: options,
  });
  await client.on("error", log).connect();
  return (...command) => client.sendCommand(false, command);
}

const client = process.argv[2];
const send = client === "node-redis" ? await nodeRedis() : ioredis(client);
const [key, owner] = [`probe:${randomUUID()}`, randomUUID()];
assert.equal(await send("SET", key, owner, "NX", "PX", "300000"), "OK");
for (;;) {
  try {
    assert.equal(await send("SET", key, owner, "IFEQ", owner, "PX", "300000"), "OK", "the lock is lost");
    console.log(`ok ${await send("LEASE.TOKEN", key, owner)}`);
  } catch (error) {
    console.log(`error ${error.message}`);
  }
  await sleep(100);
}
