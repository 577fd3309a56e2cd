// A reward worker: holds a lease while it works, and has the database check the lease's token when it writes.
//
// node worker.js PLAYER EVENT AMOUNT TTL_MS WORK_MS
//   LEASE_SENTINELS   the nodes, such as 10.0.0.1:7420,10.0.0.2:7420,10.0.0.3:7420
//   LEASE_PASSWORD    their password, if they have one
//   REDIS_URL         a single node instead, such as redis://127.0.0.1:7420
//   PGHOST, PGUSER, PGDATABASE   as libpq reads them
// WORK_MS stands in for the work. Prints one line:
//   granted    the reward was written
//   replayed   it had been written before
//   held       another worker has the lease; try again later
//   lost       the lease ended during the work, and nothing was written
//   stale      the lease ended unnoticed, and the database refused the write
"use strict";

const { setTimeout: sleep } = require("node:timers/promises");
const { Redis } = require("ioredis");
const { Client, DatabaseError } = require("pg");
const { Lease, LeaseLost } = require("./lease.js");

const STALE_TOKEN = "FN001";

/** @typedef {{player: string, event: string, amount: string}} Reward */

/** @returns {Redis} */
function connect() {
  const { LEASE_SENTINELS: addresses, LEASE_PASSWORD: password, REDIS_URL: url } = process.env;
  // Tokens are 64-bit integers, which a JavaScript number cannot hold.
  const options = { stringNumbers: true, commandTimeout: 5000 };
  if (!addresses) {
    if (!url) throw new Error("no lease store is configured; set LEASE_SENTINELS or REDIS_URL");
    return new Redis(url, options);
  }
  const sentinels = addresses.split(",").map((address) => {
    const colon = address.lastIndexOf(":");
    return { host: address.slice(0, colon), port: Number(address.slice(colon + 1)) };
  });
  return new Redis({
    ...options,
    name: "lease-store",
    sentinels,
    password,
    sentinelPassword: password,
    // These settings move the client away from a leader that is frozen but keeps its connections.
    sentinelCommandTimeout: 500,
    connectTimeout: 1000,
    socketTimeout: 1000,
  });
}

/**
 * Checks the token and writes the reward in one statement, so no pause can come between the two.
 * @param {Client} db
 * @param {{name: string, token: string}} lease
 * @param {Reward} reward
 * @returns {Promise<string>}
 */
async function grant(db, lease, { player, event, amount }) {
  try {
    const values = [lease.name, lease.token, player, event, amount];
    const { rows } = await db.query("SELECT outcome FROM reward_grant_once($1, $2, $3, $4, $5)", values);
    return rows[0].outcome;
  } catch (error) {
    if (error instanceof DatabaseError && error.code === STALE_TOKEN) return "stale";
    // After a connection error the reward may exist. Running the worker again is safe.
    throw error;
  }
}

/**
 * @param {Redis} store
 * @param {Client} db
 * @param {Reward} reward
 * @param {number} ttlMs
 * @param {number} workMs
 * @returns {Promise<string>}
 */
async function work(store, db, reward, ttlMs, workMs) {
  const lease = await Lease.acquire(store, `lock:reward:player-${reward.player}`, ttlMs);
  if (!lease) return "held";
  try {
    // Pass the signal to everything that takes time.
    await sleep(workMs, undefined, { signal: lease.signal });
    return await grant(db, lease, reward);
  } catch (error) {
    if (error instanceof Error && error.cause instanceof LeaseLost) return "lost";
    throw error;
  } finally {
    await lease.release();
  }
}

/** @returns {Promise<string>} */
async function main() {
  const [player, event, amount, ttlMs, workMs] = process.argv.slice(2);
  if (!(Number(ttlMs) > 0 && Number(workMs) >= 0)) {
    throw new Error("usage: node worker.js PLAYER EVENT AMOUNT TTL_MS WORK_MS");
  }
  const store = connect().on("error", (error) => console.error(`lease store: ${error.message}`));
  const db = new Client();
  try {
    // Connecting first keeps its duration out of the lease's TTL.
    await Promise.all([db.connect(), store.ping()]);
    return await work(store, db, { player, event, amount }, Number(ttlMs), Number(workMs));
  } finally {
    store.disconnect();
    await db.end();
  }
}

main().then(console.log, (error) => {
  console.error(error);
  process.exitCode = 1;
});
