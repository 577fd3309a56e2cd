// The jobs of mixed.test.ts, and the wallets that they must produce in any order.

import { createHash } from "node:crypto";

export const PLAYERS = 8;
const REWARDS = 90;
/** The entry points take turns, so that every seed uses them all. A command costs a process, so it comes up less often. */
const ENTRY_POINTS = [
    "client",
    "sql",
    "http",
    "transaction",
    "client",
    "command",
    "http",
    "client",
    "payout",
    "sql",
    "transaction",
] as const;

export interface Job {
    readonly action: "grant" | "void";
    readonly via: (typeof ENTRY_POINTS)[number];
    readonly player: string;
    readonly event: string;
    readonly gold: number;
    /** Set for a purchase, which is also refunded by this key. */
    readonly sourceKey?: string;
}

/** Returns an integer from 0 to `bound - 1`. */
export type Random = (bound: number) => number;

export function seeded(seed: string): Random {
    let draws = 0;
    return (bound) => createHash("sha256").update(`${seed} ${draws++}`).digest().readUInt32BE() % bound;
}

/** Each reward is sent twice, and a quarter of them are voided twice. */
export function plan(random: Random): { jobs: Job[]; expected: Record<string, number> } {
    const jobs: Job[] = [];
    const expected: Record<string, number> = {};
    const turns = { grant: random(ENTRY_POINTS.length), void: random(ENTRY_POINTS.length) };
    const nextTwo = (action: Job["action"]): Pick<Job, "action" | "via">[] =>
        Array.from({ length: 2 }, () => ({ action, via: ENTRY_POINTS[turns[action]++ % ENTRY_POINTS.length] }));

    for (let number = 0; number < REWARDS; number++) {
        const reward = { player: String(1 + random(PLAYERS)), event: `quest-${number}`, gold: 1 + random(1000) };
        const grants = nextTwo("grant");
        const voids = number % 4 === 0 ? nextTwo("void") : [];
        const isPurchase = random(2) === 0 && grants.every(({ via }) => via !== "payout");
        const sourceKey = isPurchase ? `receipt-${number}` : undefined;
        for (const step of [...grants, ...voids])
            jobs.splice(random(jobs.length + 1), 0, { ...step, ...reward, sourceKey });
        if (voids.length === 0) expected[reward.player] = (expected[reward.player] ?? 0) + reward.gold;
    }
    return { jobs, expected };
}
