// Grants and voids through the client, SQL, HTTP and the command line, with pauses, kills, rejections and a store outage.
// A seed fixes the jobs and the order of the faults. LEASE_TEST_MIXED_SEEDS lists other seeds, separated by spaces.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { createGame, type Game, storeRelay, until } from "./game.js";
import { type Job, plan, PLAYERS, type Random, seeded } from "./mixed-plan.js";
import { REWARD_LEDGER, type Service, startService, Worker } from "./mixed-processes.js";

const CONSUMERS = 6;
const JOB_MS_MAX = 90_000;
/** A wallet must equal the sum of its entries, apart from dead letters, in every snapshot. */
const MISMATCHES = `
    SELECT * FROM wallet FULL JOIN (
        SELECT player_id::text AS player, item, sum(amount) FROM ledger.reward_ledger
        WHERE id NOT IN (SELECT claim_id FROM ledger.reward_outbox WHERE state = 'dead') GROUP BY 1, 2
    ) AS entries USING (player, item) WHERE balance IS DISTINCT FROM sum`;

interface World {
    readonly signal: AbortSignal;
    readonly game: Game;
    readonly store: Awaited<ReturnType<typeof storeRelay>>;
    /** The first fails closed, and the second open. */
    readonly workers: readonly [Worker, Worker];
    service: Service;
}

function attempt({ service }: World, worker: Worker, job: Job, pauses = false): Promise<string | undefined> {
    return worker.run({ job, serviceUrl: service.url, pauses });
}

/** Repeats a job as a queue would, until it has the wanted result. HTTP and the commands refuse a voided grant. */
async function deliver(world: World, worker: Worker, job: Job, wanted = /^done$|voided/): Promise<void> {
    const deadline = performance.now() + JOB_MS_MAX;
    for (;;) {
        const result = (await attempt(world, worker, job)) ?? "done";
        if (wanted.test(result)) return;
        assert(result !== "done" && performance.now() < deadline, `${JSON.stringify(job)}: ${result}`);
        await sleep(200, undefined, { signal: world.signal });
    }
}

/** Stops the first worker in an open transaction. The returned promise has that job's result. */
async function pauseInTransaction(world: World, job: Job): Promise<{ result: Promise<string | undefined> }> {
    const [worker] = world.workers;
    for (;;) {
        let hasFailed = false;
        const result = attempt(world, worker, { ...job, via: "transaction" }, true).finally(() => (hasFailed = true));
        await until(() => hasFailed || worker.isStopped());
        if (worker.isStopped()) return { result };
    }
}

/** Each fault also gets a grant of its own, with which it can prove that it had an effect. */
const FAULTS: Record<string, (world: World, job: Job) => Promise<void>> = {
    async pause(world, job) {
        const paused = await pauseInTransaction(world, job);
        await deliver(world, world.workers[1], job);
        world.workers[0].process.kill("SIGCONT");
        assert.match(String(await paused.result), /StaleTokenError/);
    },
    async killWorkers(world, job) {
        await pauseInTransaction(world, job);
        for (const worker of world.workers) worker.restart();
    },
    async killService(world, job) {
        await deliver(world, world.workers[0], { ...job, via: "http" });
        const old = world.service;
        old.process.kill("SIGSTOP");
        world.service = await startService(world.game.url);
        old.process.kill("SIGKILL");
    },
    async reject(world, job) {
        const [worker] = world.workers;
        const refunded = { ...job, event: "refunded" };
        await deliver(world, worker, refunded);
        await world.game.pool.query("INSERT INTO banned VALUES ($1)", [job.player]);
        await deliver(world, worker, { ...refunded, action: "void" });
        for (const via of ["client", "transaction", "sql", "http", "command", "payout"] as const) {
            await deliver(world, worker, { ...job, via }, /returned null/);
        }
        await world.game.pool.query("DELETE FROM banned");
    },
    async outage(world, job) {
        world.store.setDown(true);
        await deliver(world, world.workers[0], job, /StoreUnavailableError/);
        await deliver(world, world.workers[1], job);
        world.store.setDown(false);
    },
};

async function createWorld(t: TestContext): Promise<World> {
    const [game, store] = [await createGame(), await storeRelay(t)];
    const service = await startService(game.url);
    const worker = (choice: string): Worker => new Worker([store.address, game.url, choice]);
    const world: World = {
        signal: t.signal,
        game,
        store,
        service,
        workers: [worker("fail"), worker("grant-unfenced")],
    };
    t.after(() => {
        for (const { process } of [...world.workers, world.service]) process.kill("SIGKILL");
    });
    return world;
}

/** Runs a share of the jobs during each fault, and returns the expected wallets. */
async function runWithFaults(world: World, random: Random): Promise<Record<string, number>> {
    const { jobs, expected } = plan(random);
    const faults = Object.entries(FAULTS);
    while (faults.length > 0) {
        const share = jobs.splice(0, Math.ceil(jobs.length / faults.length));
        const [[event, fault]] = faults.splice(random(faults.length), 1);
        const own: Job = { action: "grant", via: "client", player: String(1 + random(PLAYERS)), event, gold: 1 };
        expected[own.player] = (expected[own.player] ?? 0) + own.gold;

        const consumers = Array.from({ length: CONSUMERS }, async (_, index) => {
            for (let job = share.shift(); job; job = share.shift()) await deliver(world, world.workers[index % 2], job);
        });
        await Promise.all([fault(world, own), ...consumers]);
        await deliver(world, world.workers[0], own);
        assert.deepEqual((await world.game.pool.query(MISMATCHES)).rows, [], `after the fault ${event}`);
    }
    return expected;
}

for (const seed of (process.env.LEASE_TEST_MIXED_SEEDS ?? "1").trim().split(/\s+/)) {
    test(`every wallet equals its ledger sum, with seed ${seed}`, async (t) => {
        const world = await createWorld(t);
        const { pool, url } = world.game;
        const expected = await runWithFaults(world, seeded(seed));
        const command = (...args: string[]): string =>
            execFileSync(REWARD_LEDGER, [...args, "--store", url], { encoding: "utf8" });
        const wallets = async (): Promise<unknown> => {
            const all = "SELECT json_object_agg(player, balance) AS wallets FROM wallet WHERE balance <> 0";
            return (await pool.query<{ wallets: unknown }>(all)).rows[0].wallets;
        };

        assert.notDeepEqual(await wallets(), expected, "a rejected reversal waits for its retry");
        command("outbox", "retry", "--all");
        assert.deepEqual(await wallets(), expected);
        assert.deepEqual((await pool.query(MISMATCHES)).rows, []);
        const audit = JSON.parse(command("audit", "--json")) as { violations: unknown[]; unfenced: string };
        assert.deepEqual(audit.violations, []);
        assert(Number(audit.unfenced) > 0, "the audit counts the grants of the outage");
    });
}
