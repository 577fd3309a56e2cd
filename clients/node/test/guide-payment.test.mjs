// Tests charge.mjs of docs/start/node.md. ./guide copies this file next to it.
import assert from "node:assert/strict";
import { env } from "node:process";
import { after, mock, test } from "node:test";
import { FenceClient } from "fence-client";
import pg from "pg";
import { charge } from "./charge.mjs";

const client = await FenceClient.connect(env.LEASE_SERVERS);
const pool = new pg.Pool({ connectionString: env.DATABASE_URL });
after(() => Promise.all([client.close(), pool.end()]));
await pool.query("INSERT INTO orders VALUES ('declined'), ('crashed'), ('stale'), ('contradicted')");

/**
 * A gateway has only the methods that the worker is expected to call.
 * @typedef {{charge?: Function, status?: Function}} Gateway
 */

/** @type {(order: string, gateway: Gateway) => Promise<string>} */
const pay = (order, gateway) => client.withLease(`lock:${order}`, (lease) => charge(pool, lease, gateway, { order, amount: 1999 }));

/** @type {(order: string) => Promise<string>} */
const statusOf = async (order) => (await pool.query("SELECT status FROM orders WHERE id = $1", [order])).rows[0].status;

/**
 * Runs a worker whose charge is approved after its successor has reported `result`.
 * @param {string} order
 * @param {string} result
 * @returns {Promise<string>}
 */
async function approveLate(order, result) {
  const lease = await client.acquire(`lock:${order}`);
  const gateway = {
    async charge() {
      await lease.release();
      assert.equal(await pay(order, { status: () => result }), result);
      return "approved";
    },
  };
  return charge(pool, lease, gateway, { order, amount: 1999 });
}

test("a declined order is charged again, and a paid one is not", async () => {
  assert.equal(await pay("declined", { charge: () => "failed" }), "failed");
  assert.equal(await statusOf("declined"), "paying");
  assert.equal(await pay("declined", { charge: () => "approved" }), "approved");
  assert.equal(await pay("declined", {}), "approved");
  assert.equal(await statusOf("declined"), "paid");
});

test("a successor adopts the attempt of a worker that crashed", async () => {
  const crash = mock.fn(() => Promise.reject(new Error("crashed")));
  const status = mock.fn(() => "approved");
  await assert.rejects(pay("crashed", { charge: crash }), /crashed/);
  assert.equal(await pay("crashed", { status }), "approved");
  assert.equal(status.mock.calls[0].arguments[0], crash.mock.calls[0].arguments[0].idempotencyKey);
  assert.equal(await statusOf("crashed"), "paid");
});

test("a stale approval is committed, and the next holder confirms it", async () => {
  assert.equal(await approveLate("stale", "unknown"), "stale");
  assert.equal(await statusOf("stale"), "paying");
  assert.equal(await pay("stale", {}), "approved");
  assert.equal(await statusOf("stale"), "paid");
});

test("a stale approval of a failed attempt prevents another charge", async () => {
  assert.equal(await approveLate("contradicted", "failed"), "stale");
  assert.equal(await pay("contradicted", {}), "contradicted");
});
