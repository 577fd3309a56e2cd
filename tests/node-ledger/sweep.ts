// Chooses the cases of a sweep, which is a test that repeats one check. LEASE_TEST_SAMPLE is `all`, or the seed of a sample.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";

const SELECTION = process.env.LEASE_TEST_SAMPLE ?? "0";
assert.match(SELECTION, /^(all|\d+)$/, "LEASE_TEST_SAMPLE must be `all` or a number");

/** Whether sweeps run all of their cases, and bursts have their full size. */
export const IS_WHOLE = SELECTION === "all";

/** Returns a seeded sample of `count` cases in their order, or all of them. */
export function sample<T>(count: number, cases: T[]): T[] {
    if (IS_WHOLE) return cases;
    const ranks = cases.map((_, index) => createHash("sha256").update(`${SELECTION}/${index}`).digest("hex"));
    const chosen = [...ranks].sort().slice(0, count);
    return cases.filter((_, index) => chosen.includes(ranks[index]));
}
