// A reward worker: holds a lease while it works, then grants the reward under that lease.
// Without such work, `ledger.grant` takes the lease itself.
//
// Setup:
//   npm ci && npm install --no-save PATH/fence-client-0.10.0.tgz
//   reward-ledger migrate --store 'postgres://USER@HOST/DATABASE?sslmode=verify-full' --schema ledger
//   psql 'postgres://USER@HOST/DATABASE?sslmode=verify-full' -f wallet.sql
//
// node worker.js PLAYER EVENT AMOUNT TTL_MS WORK_MS
//   FENCE_SERVERS    the nodes, such as 10.0.0.1:7420,10.0.0.2:7420,10.0.0.3:7420
//   LEASE_PASSWORD   their password, if they have one
//   PGHOST, PGUSER, PGDATABASE   as libpq reads them
// WORK_MS stands in for the work. Prints one line:
//   applied    the reward was paid
//   replayed   it had been paid before
//   voided     it was cancelled
//   held       another worker has the lease; try again later
//   lost       the lease ended during the work, and nothing was written
//   stale      the lease ended unnoticed, and the database refused the write
"use strict";

const { setTimeout: sleep } = require("node:timers/promises");
const { FenceClient, LeaseLostError, Ledger, StaleTokenError } = require("fence-client");

/**
 * @param {Ledger} ledger
 * @param {import("fence-client").Lease} lease
 * @param {{player: string, event: string, amount: string}} reward
 * @param {number} workMs
 * @returns {Promise<string>}
 */
async function work(ledger, lease, { player, event, amount }, workMs) {
  try {
    // Slow work runs before the transaction, and stops when the lease is lost.
    await sleep(workMs, undefined, { signal: lease.signal });
    const { outcome } = await ledger.transaction(lease, (tx) => tx.grant({ player, event, items: { gold: amount } }));
    return outcome;
  } catch (error) {
    if (error instanceof StaleTokenError) return "stale";
    if (error instanceof Error && error.cause instanceof LeaseLostError) return "lost";
    throw error;
  }
}

/** @returns {Promise<string>} */
async function main() {
  const [player, event, amount, ttlMs, workMs] = process.argv.slice(2);
  const { FENCE_SERVERS: servers, LEASE_PASSWORD: password } = process.env;
  if (!(servers && Number(ttlMs) > 0 && Number(workMs) >= 0)) {
    throw new Error("usage: FENCE_SERVERS=HOST:PORT,.. node worker.js PLAYER EVENT AMOUNT TTL_MS WORK_MS");
  }
  const client = await FenceClient.connect(servers, { password });
  // With an empty configuration, pg reads its variables.
  const ledger = new Ledger(client, {});
  try {
    const lease = await client.tryAcquire(ledger.playerLease(player), { ttlMs: Number(ttlMs) });
    if (!lease) return "held";
    try {
      return await work(ledger, lease, { player, event, amount }, Number(workMs));
    } finally {
      // Releases the lease, as `await using` does in Node.js 24.
      await lease[Symbol.asyncDispose]();
    }
  } finally {
    await Promise.all([client.close(), ledger.close()]);
  }
}

main().then(console.log, (error) => {
  console.error(error);
  process.exitCode = 1;
});
