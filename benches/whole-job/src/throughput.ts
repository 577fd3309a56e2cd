// Rewards per second, against the baseline.

import assert from "node:assert/strict";

import { Ledger } from "fence-client";

import { treeCpuUs } from "./cpu.js";
import { createDatabase, type Database, transaction } from "./database.js";
import { HAND_WRITTEN_SCHEMA, payByHand, withRedisLock } from "./hand-written.js";
import { ledgerSchema, payInOneStatement, payWithLedger } from "./ledger.js";
import { GOLD, type Reward, rewardNumber } from "./reward.js";
import { alternate, median, reportRatio } from "./rounds.js";
import type { Setup } from "./setup.js";

interface Workload {
    readonly callers: number;
    readonly credited: boolean;
}

interface System extends Database {
    readonly lockPids: readonly number[];
    readonly pay: (reward: Reward, caller: number) => Promise<unknown>;
    rewards: number;
}

/** Rewards per second, and microseconds of CPU time per reward. */
type Sample = Record<"rate" | "node" | "postgres" | "locks", number>;

async function ledgerSystem(setup: Setup, style: { credited: boolean; oneStatement: boolean }): Promise<System> {
    const database = await createDatabase(setup.postgres, ledgerSchema());
    const ledger = new Ledger(setup.leases, database.pool);
    const pay: System["pay"] = (reward) =>
        style.oneStatement
            ? setup.leases.withLease(reward.resource, (lease) => payInOneStatement(database.pool, lease, reward, style))
            : ledger.transaction(reward.resource, (tx) => payWithLedger(tx, reward, style));
    return { ...database, lockPids: setup.leasePids, pay, rewards: 0 };
}

async function baselineSystem(setup: Setup, style: { credited: boolean; prepared: boolean }): Promise<System> {
    const database = await createDatabase(setup.postgres, HAND_WRITTEN_SCHEMA);
    const pay: System["pay"] = (reward, caller) => {
        const redis = setup.redis[caller % setup.redis.length];
        assert(redis);
        return withRedisLock(redis, reward.resource, (fence) =>
            transaction(database.pool, (db) => payByHand(db, fence, reward, style)),
        );
    };
    return { ...database, lockPids: setup.redisPids, pay, rewards: 0 };
}

async function measure({ postgres, seconds }: Setup, system: System, callers: number): Promise<Sample> {
    const before = {
        rewards: system.rewards,
        postgres: treeCpuUs([postgres.pid]),
        locks: treeCpuUs(system.lockPids),
        node: process.cpuUsage(),
        ms: performance.now(),
    };
    const elapsedSeconds = (): number => (performance.now() - before.ms) / 1000;
    await Promise.all(
        Array.from({ length: callers }, async (_, caller) => {
            while (elapsedSeconds() < seconds) await system.pay(rewardNumber(system.rewards++), caller);
        }),
    );
    const rewards = system.rewards - before.rewards;
    const node = process.cpuUsage(before.node);
    return {
        rate: rewards / elapsedSeconds(),
        node: (node.user + node.system) / rewards,
        postgres: (treeCpuUs([postgres.pid]) - before.postgres) / rewards,
        locks: (treeCpuUs(system.lockPids) - before.locks) / rewards,
    };
}

async function verifyWallets({ pool, rewards }: System): Promise<void> {
    const { rows } = await pool.query("SELECT gold::int, count(*)::int AS wallets FROM wallet GROUP BY gold");
    assert.deepEqual(rows, [{ gold: GOLD, wallets: rewards }]);
}

function summarize(samples: readonly Sample[]): Record<string, number> {
    const medianOf = (key: keyof Sample): number => Math.round(median(samples.map((sample) => sample[key])));
    return {
        "rewards/s": medianOf("rate"),
        "Node.js CPU, us": medianOf("node"),
        "PostgreSQL CPU, us": medianOf("postgres"),
        "lock servers' CPU, us": medianOf("locks"),
    };
}

/** Returns the ledger's rate as a multiple of the baseline's. */
export async function compareThroughput(setup: Setup, { callers, credited }: Workload): Promise<number> {
    await using withLedger = await ledgerSystem(setup, { credited, oneStatement: false });
    await using inOneStatement = await ledgerSystem(setup, { credited, oneStatement: true });
    await using byHand = await baselineSystem(setup, { credited, prepared: false });
    await using byHandPrepared = await baselineSystem(setup, { credited, prepared: true });
    const systems = [withLedger, inOneStatement, byHand, byHandPrepared];
    const [ledger, single, baseline, prepared] = await alternate(setup.rounds, systems, (system) =>
        measure(setup, system, callers),
    );
    assert(ledger && single && baseline && prepared);
    await Promise.all(systems.map(verifyWallets));

    console.table({
        ledger: summarize(ledger),
        "ledger, one statement": summarize(single),
        baseline: summarize(baseline),
        "prepared baseline": summarize(prepared),
    });
    const rates = (samples: Sample[]): number[] => samples.map(({ rate }) => rate);
    reportRatio("ledger / prepared baseline", rates(ledger), rates(prepared));
    reportRatio("ledger, one statement / baseline", rates(single), rates(baseline));
    return reportRatio("ledger / baseline", rates(ledger), rates(baseline));
}
