import { compareBatches } from "./batch.js";
import { measureBytes } from "./bytes.js";
import type { Setup } from "./setup.js";
import { compareGuard, compareRefusals, compareSpends } from "./spends.js";
import { compareNewPlayers, compareReturningPlayers, compareWithRelease } from "./throughput.js";

/** A result and its regression limit. */
export interface Row {
    readonly name: string;
    readonly min?: number;
    readonly max?: number;
    readonly measure: (setup: Setup) => Promise<number>;
}

// Each limit is a published figure with one of these tolerances. benches/src/published_tests.rs checks both.
const RATIO = 1.25;
const SIZE = 1.1;

export const ROWS: readonly Row[] = [
    { name: "grant:1", min: 1.01 / RATIO, measure: (setup) => compareNewPlayers(setup, 1) },
    { name: "grant:64", min: 2.99 / RATIO, measure: (setup) => compareNewPlayers(setup, 64) },
    { name: "returning", min: 2.16 / RATIO, measure: compareReturningPlayers },
    { name: "bytes:grant", max: 1374 * SIZE, measure: (setup) => measureBytes(setup, { replay: false }) },
    { name: "bytes:replay", max: 31 * SIZE, measure: (setup) => measureBytes(setup, { replay: true }) },
    // A linear cost gives 1.
    { name: "batch", max: 1.2, measure: (setup) => compareBatches(setup, { onePlayer: false }) },
    { name: "batch:one-player", max: 1.2, measure: (setup) => compareBatches(setup, { onePlayer: true }) },
    // These compare the ledger with itself, so their limits are fixed.
    { name: "spend", min: 0.8, measure: compareSpends },
    { name: "spend:refused", min: 0.5, measure: compareRefusals },
    { name: "guard", min: 0.9, measure: compareGuard },
    { name: "release:1", min: 1 / RATIO, measure: (setup) => compareWithRelease(setup, 1) },
    { name: "release:64", min: 1 / RATIO, measure: (setup) => compareWithRelease(setup, 64) },
];
