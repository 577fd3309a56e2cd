// A reward worker: holds a lease while it works, then claims the reward and credits the wallet in one transaction.
//
// Setup:
//   npm ci && npm install --no-save PATH/fence-client-0.3.0.tgz
//   reward-ledger migrate --store postgres://USER@HOST/DATABASE --schema ledger
//   psql -c 'CREATE TABLE wallet (player bigint, item text, balance bigint NOT NULL, PRIMARY KEY (player, item))'
//
// node worker.js PLAYER EVENT AMOUNT TTL_MS WORK_MS
//   LEASE_SERVERS    the nodes, such as 10.0.0.1:7420,10.0.0.2:7420,10.0.0.3:7420
//   LEASE_PASSWORD   their password, if they have one
//   PGHOST, PGUSER, PGDATABASE   as libpq reads them
// WORK_MS stands in for the work. Prints one line:
//   applied    the reward was paid
//   replayed   it had been paid before
//   held       another worker has the lease; try again later
//   lost       the lease ended during the work, and nothing was written
//   stale      the lease ended unnoticed, and the database refused the write
"use strict";

const { setTimeout: sleep } = require("node:timers/promises");
const { FenceClient, LeaseHeldError, LeaseLostError } = require("fence-client");
const { Client, DatabaseError } = require("pg");

const STALE_TOKEN = "FN001";
// A named statement is prepared once per connection.
const TAKE_OVER = { name: "take-over", text: "SELECT ledger.ledger_take_over($1, $2)" };
const CLAIM = { name: "claim", text: "SELECT outcome FROM ledger.ledger_claim_items($1, $2, $3, $4, $5, credited => true)" };
const CREDIT = `INSERT INTO wallet VALUES ($1, 'gold', $2)
  ON CONFLICT (player, item) DO UPDATE SET balance = wallet.balance + excluded.balance`;

/** @typedef {{player: string, event: string, amount: string}} Reward */

/**
 * The token is checked in the transaction that writes, so no pause between the two matters.
 * @param {Client} db
 * @param {import("fence-client").Fence} fence
 * @param {Reward} reward
 * @returns {Promise<string>}
 */
async function pay(db, fence, { player, event, amount }) {
  await db.query("BEGIN");
  try {
    await db.query({ ...TAKE_OVER, values: [fence.name, fence.token] });
    const { rows } = await db.query({ ...CLAIM, values: [fence.name, fence.token, player, event, { gold: amount }] });
    if (rows[0].outcome === "applied") await db.query(CREDIT, [player, amount]);
    await db.query("COMMIT");
    return rows[0].outcome;
  } catch (error) {
    // After a connection error, which a takeover also causes, the reward may have been paid. Running the worker again is safe.
    if (!(error instanceof DatabaseError)) throw error;
    await db.query("ROLLBACK").catch(() => {});
    if (error.code === STALE_TOKEN) return "stale";
    throw error;
  }
}

/**
 * @param {FenceClient} client
 * @param {Client} db
 * @param {Reward} reward
 * @param {number} ttlMs
 * @param {number} workMs
 * @returns {Promise<string>}
 */
async function work(client, db, reward, ttlMs, workMs) {
  /** @type {string | undefined} */
  let outcome;
  try {
    return await client.withLease(`lock:reward:player-${reward.player}`, { ttlMs }, async (lease) => {
      // Pass the signal to everything that takes time.
      await sleep(workMs, undefined, { signal: lease.signal });
      outcome = await pay(db, lease, reward);
      return outcome;
    });
  } catch (error) {
    if (error instanceof LeaseHeldError) return "held";
    // The database's answer stands, even if the lease was lost meanwhile.
    if (error instanceof LeaseLostError) return outcome ?? "lost";
    throw error;
  }
}

/** @returns {Promise<string>} */
async function main() {
  const [player, event, amount, ttlMs, workMs] = process.argv.slice(2);
  const { LEASE_SERVERS: servers, LEASE_PASSWORD: password } = process.env;
  if (!(servers && Number(ttlMs) > 0 && Number(workMs) >= 0)) {
    throw new Error("usage: LEASE_SERVERS=HOST:PORT,.. node worker.js PLAYER EVENT AMOUNT TTL_MS WORK_MS");
  }
  const client = await FenceClient.connect(servers, { password });
  const db = new Client();
  // The next query reports a lost connection. Without a listener, the process would end with its lease still held.
  db.on("error", () => {});
  try {
    await db.connect();
    return await work(client, db, { player, event, amount }, Number(ttlMs), Number(workMs));
  } finally {
    await Promise.all([client.close(), db.end()]);
  }
}

main().then(console.log, (error) => {
  console.error(error);
  process.exitCode = 1;
});
