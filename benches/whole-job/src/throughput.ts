// Rewards per second, against the baseline.

import assert from "node:assert/strict";

import { treeCpuUs } from "./cpu.js";
import { rewardNumber } from "./reward.js";
import { alternateInTurns, median, reportRatio } from "./rounds.js";
import { query } from "./servers.js";
import type { Setup } from "./setup.js";
import { baselineSystem, grantSystem, releaseSystem, type System, verifyWallets } from "./systems.js";

const EARLIER_CLAIMS_PER_PLAYER = 10;
const LOAD_BATCH = 500;

interface Workload {
    readonly callers: number;
    /** The number of players that take turns. Without it, every player is new. */
    readonly players?: number;
    /** The systems alternate this many times in each round, so that a change in the host's speed affects all alike. */
    readonly turns?: number;
}

/** The rewards and seconds of a turn, and its CPU times in microseconds. */
type Turn = Record<"rewards" | "seconds" | "node" | "postgres" | "locks", number>;

/** Rewards per second, and microseconds of CPU time per reward. */
type Sample = Record<"rate" | "node" | "postgres" | "locks", number>;

async function measure({ postgres, seconds }: Setup, system: System, workload: Workload): Promise<Turn> {
    const { callers, players, turns = 1 } = workload;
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
            while (elapsedSeconds() < seconds / turns)
                await system.pay(rewardNumber(system.rewards++, players), caller);
        }),
    );
    const node = process.cpuUsage(before.node);
    return {
        rewards: system.rewards - before.rewards,
        seconds: elapsedSeconds(),
        node: node.user + node.system,
        postgres: treeCpuUs([postgres.pid]) - before.postgres,
        locks: treeCpuUs(system.lockPids) - before.locks,
    };
}

function sampleOf(round: readonly Turn[]): Sample {
    const total = (key: keyof Turn): number => round.reduce((sum, turn) => sum + turn[key], 0);
    const rewards = total("rewards");
    return {
        rate: rewards / total("seconds"),
        node: total("node") / rewards,
        postgres: total("postgres") / rewards,
        locks: total("locks") / rewards,
    };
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

/** Prints a summary, and returns each system's rate in each round. */
export async function ratesOf(setup: Setup, systems: System[], workload: Workload): Promise<number[][]> {
    const { turns = 1 } = workload;
    const series = await alternateInTurns(setup.rounds, turns, systems, (system) => measure(setup, system, workload));
    const samples = series.map((rounds) => rounds.map(sampleOf));
    console.table(Object.fromEntries(systems.map(({ title }, index) => [title, summarize(samples[index] ?? [])])));
    return samples.map((rounds) => rounds.map(({ rate }) => rate));
}

/** Returns the first system's rate as a multiple of the last one's, which is the baseline. */
async function compare(setup: Setup, systems: System[], workload: Workload): Promise<number> {
    const rates = await ratesOf(setup, systems, workload);
    await Promise.all(systems.map((system) => verifyWallets(system, workload.players)));

    const [grant, ...others] = systems.map(({ title }, index) => ({ title, rates: rates[index] ?? [] }));
    const baseline = others.pop();
    assert(grant && baseline);
    for (const { title, rates } of others) {
        reportRatio(`${title} / baseline`, rates, baseline.rates);
        reportRatio(`grant / ${title}`, grant.rates, rates);
    }
    return reportRatio(`grant / ${baseline.title}`, grant.rates, baseline.rates);
}

export async function compareNewPlayers(setup: Setup, callers: number): Promise<number> {
    await using grant = await grantSystem(setup);
    await using storeless = await grantSystem(setup, { leased: false });
    await using baseline = await baselineSystem(setup);
    return await compare(setup, [grant, storeless, baseline], { callers });
}

export async function compareWithRelease(setup: Setup, callers: number): Promise<number> {
    assert(setup.release, "this row needs --release");
    await using grant = await grantSystem(setup);
    await using release = await releaseSystem(setup, setup.release);
    return await compare(setup, [grant, release], { callers });
}

async function loadHistory(system: System, players: number): Promise<void> {
    const claims = players * EARLIER_CLAIMS_PER_PLAYER;
    while (system.rewards < claims) {
        const length = Math.min(LOAD_BATCH, players, claims - system.rewards);
        await system.load(Array.from({ length }, () => rewardNumber(system.rewards++, players)));
    }
    await query(system.adminUrl, "VACUUM ANALYZE");
}

/** Measures 1 and 64 callers on the same databases, because loading them is slow. Returns the ratio with 64. */
export async function compareReturningPlayers(setup: Setup): Promise<number> {
    const { players } = setup;
    await using grant = await grantSystem(setup);
    await using baseline = await baselineSystem(setup);
    const systems = [grant, baseline];
    await Promise.all(systems.map((system) => loadHistory(system, players)));
    await query(grant.adminUrl, "CHECKPOINT");
    console.log(`${players} players with ${grant.rewards} claims; 1 caller`);
    await compare(setup, systems, { callers: 1, players });
    console.log("64 callers");
    return await compare(setup, systems, { callers: 64, players });
}
