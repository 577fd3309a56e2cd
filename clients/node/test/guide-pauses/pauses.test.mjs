// Stops a worker that runs the code of docs/start/node.md at every step. ../guide copies this folder next to that code.
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { performance } from "node:perf_hooks";
import { env } from "node:process";
import { createInterface } from "node:readline";
import { after, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { LeaseLostError } from "fence-client";
import pg from "pg";
import { JOBS } from "./jobs.mjs";
import { client, ledger } from "./ledger.mjs";
import { buySword } from "./shop.mjs";
import { enter } from "./tournament.mjs";

const TTL_MS = Number(env.TTL_MS);
/** Less than the wait that precedes a takeover. */
const BYSTANDER_MS_MAX = 500;
/** The requests that each job must have been paused at. */
const REQUESTS = {
  reward: ["LEASE.ACQUIRE", "ledger_grant_many"],
  refund: ["ledger_call"],
  payment: ["BEGIN", "SELECT amount", "ledger_payment_step", "POST charge", "UPDATE orders", "COMMIT"],
};

const pool = new pg.Pool({ connectionString: env.DATABASE_URL });

/** @type {Map<string, {order: number, cents: number}>} By idempotency key. */
const charges = new Map();
const gateway = createServer({ keepAliveTimeout: 600_000 }, (request, response) => {
  const [, action, key, order, cents] = request.url.split("/");
  if (action === "charge") charges.set(key, { order: Number(order), cents: Number(cents) });
  response.end(JSON.stringify(charges.has(key) ? { result: "approved", amount: charges.get(key).cents } : null));
});
await once(gateway.listen(0, "127.0.0.1"), "listening");
env.GATEWAY_URL = `http://127.0.0.1:${gateway.address().port}`;
after(async () => {
  gateway.close();
  await client.close();
  await ledger.close();
  await pool.end();
});

// The guide's update of an order is idempotent, and would hide a second run.
await pool.query(`
  ALTER TABLE orders ADD updates integer NOT NULL DEFAULT 0;
  CREATE FUNCTION count_update() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.updates := OLD.updates + 1; RETURN NEW; END';
  CREATE TRIGGER count_update BEFORE UPDATE ON orders FOR EACH ROW EXECUTE FUNCTION count_update()`);

let nextId = 1000;

/**
 * Runs a job in this process. On a busy host the short lease can expire, and a queue would then deliver the job again.
 * @type {(job: string, id: number) => Promise<string | void>}
 */
const deliver = (job, id) =>
  JOBS[job](id).catch((error) => (error instanceof LeaseLostError ? deliver(job, id) : Promise.reject(error)));

/** @type {(job: string) => Promise<number>} */
async function newSubject(job) {
  const id = nextId++;
  if (job === "refund") await deliver("reward", id);
  if (job === "payment") await pool.query("INSERT INTO orders VALUES ($1, 1999)", [id]);
  return id;
}

/** @type {(job: string, id: number) => Promise<void>} */
async function assertDoneOnce(job, id) {
  if (job === "payment") {
    const { rows } = await pool.query("SELECT status, updates FROM orders WHERE id = $1", [id]);
    assert.deepEqual(rows, [{ status: "paid", updates: 1 }]);
    assert.deepEqual([...charges.values()].filter(({ order }) => order === id), [{ order: id, cents: 1999 }]);
  } else {
    const { rows } = await pool.query("SELECT balance::int FROM ledger.ledger_kept_balances WHERE player = $1", [id]);
    assert.deepEqual(rows, [{ balance: job === "reward" ? 500 : 0 }]);
  }
}

/** @typedef {{paused?: string, error?: string}} Reply */

class Worker {
  process = fork("worker.mjs", { execArgv: ["--no-warnings"], stdio: ["ignore", "pipe", "inherit", "ipc"] });
  #lines = createInterface(this.process.stdout)[Symbol.asyncIterator]();

  /** @type {(job: string, id: number, pauseAt?: number) => Promise<Reply>} */
  async run(job, id, pauseAt) {
    this.process.send({ job, id, pauseAt });
    const reply = await this.#reply();
    if (reply.error?.startsWith("LeaseLostError")) return this.run(job, id, pauseAt);
    assert.equal(reply.error, undefined);
    while (reply.paused && !/^State:\tT/m.test(readFileSync(`/proc/${this.process.pid}/status`, "utf8"))) await sleep(5);
    return reply;
  }

  /** @returns {Promise<Reply>} */
  resume() {
    this.process.kill("SIGCONT");
    return this.#reply();
  }

  /** @returns {Promise<Reply>} */
  async #reply() {
    const { done, value } = await this.#lines.next();
    assert(!done, "the worker crashed");
    return JSON.parse(value);
  }
}

/**
 * Returns a description of the step, or nothing if the job has fewer steps.
 * @type {(worker: Worker, job: string, step: number) => Promise<string | undefined>}
 */
async function pauseAndTakeOver(worker, job, step) {
  const [earlier, contested, bystander] = [await newSubject(job), await newSubject(job), await newSubject(job)];
  // The worker must have recovered from its last pause. This also opens its connections.
  await worker.run(job, earlier);
  const { paused } = await worker.run(job, contested, step);
  if (!paused) return undefined;

  const pausedAt = performance.now();
  // The bystander goes first, while nothing can end the paused transaction.
  await deliver(job, bystander);
  const bystanderMs = Math.round(performance.now() - pausedAt);
  await deliver(job, contested);
  const successorMs = Math.round(performance.now() - pausedAt);
  await assertDoneOnce(job, contested);

  const { error } = await worker.resume();
  const summary = `${paused}: bystander ${bystanderMs} ms, successor ${successorMs} ms, then ${error ?? "success"}`;
  if (error) assert.match(error, /^(StaleTokenError|LeaseLostError)/, summary);
  for (const id of [earlier, contested, bystander]) await assertDoneOnce(job, id);
  if (env.LEASE_TEST_CHECK_TIMES === "1") assert(successorMs <= TTL_MS + 2000 && bystanderMs <= BYSTANDER_MS_MAX, summary);
  return summary;
}

describe("a worker that is paused at any step", { concurrency: true, timeout: 300_000 }, () => {
  for (const [job, requests] of Object.entries(REQUESTS)) {
    test(`makes one ${job}`, async (t) => {
      const worker = new Worker();
      t.after(() => worker.process.kill("SIGKILL"));
      const steps = [];
      for (;;) {
        const step = await pauseAndTakeOver(worker, job, steps.length + 1);
        if (!step) break;
        t.diagnostic(step);
        steps.push(step);
      }
      for (const request of requests) {
        assert(steps.some((step) => step.includes(request)), `the worker never paused at ${request}`);
      }
    });
  }
});

test("a reward whose refund came first is acknowledged", async () => {
  const player = nextId++;
  await deliver("refund", player);
  assert.equal(await deliver("reward", player), "voided");
});

test("a sword is sold once, and only to a player who can pay", async () => {
  const player = nextId++;
  const buy = () => buySword(player, 1).catch((error) => (error instanceof LeaseLostError ? buy() : Promise.reject(error)));
  await assert.rejects(buy(), { name: "InsufficientBalanceError" });
  await deliver("reward", player);
  await Promise.all([buy(), buy()]);
  const { rows } = await pool.query("SELECT item, balance::int FROM ledger.ledger_kept_balances($1)", [player]);
  assert.deepEqual(rows, [{ item: "gold", balance: 400 }, { item: "sword", balance: 1 }]);
});

test("an entry fee is paid once, and only the ledger changes a balance", async () => {
  const player = nextId++;
  const join = () => enter(player, "spring").catch((error) => (error.retryable ? join() : Promise.reject(error)));
  await deliver("reward", player);
  await Promise.all([join(), join()]);
  await assert.rejects(pool.query("UPDATE ledger.ledger_kept_balances SET balance = 0"), { code: "55000" });
  const { rows } = await pool.query(
    "SELECT cup, balance::int FROM entrant JOIN ledger.ledger_kept_balances b ON b.player = entrant.player::text");
  assert.deepEqual(rows, [{ cup: "spring", balance: 450 }]);
});

test("the consumer and the payment each need at most 15 lines, with the setup and without imports", () => {
  for (const file of ["consumer.mjs", "payments.mjs"]) {
    const lines = ["ledger.mjs", file].flatMap((name) => readFileSync(name, "utf8").split("\n"));
    assert(lines.filter((line) => !/^\s*(import |\/\/|$)/.test(line)).length <= 15, file);
  }
});
