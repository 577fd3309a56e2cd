import { compareBatches } from "./batch.js";
import type { Setup } from "./setup.js";
import { compareThroughput } from "./throughput.js";

/** A ratio and its regression limit. */
export interface Row {
    readonly name: string;
    readonly min?: number;
    readonly max?: number;
    readonly measure: (setup: Setup) => Promise<number>;
}

export const ROWS: readonly Row[] = [
    { name: "outbox:1", min: 1.0, measure: (setup) => compareThroughput(setup, { callers: 1, credited: false }) },
    { name: "outbox:64", min: 1.0, measure: (setup) => compareThroughput(setup, { callers: 64, credited: false }) },
    { name: "credited:1", min: 1.0, measure: (setup) => compareThroughput(setup, { callers: 1, credited: true }) },
    { name: "credited:64", min: 1.0, measure: (setup) => compareThroughput(setup, { callers: 64, credited: true }) },
    { name: "batch", max: 1.2, measure: (setup) => compareBatches(setup, { onePlayer: false }) },
    { name: "batch:one-player", max: 1.2, measure: (setup) => compareBatches(setup, { onePlayer: true }) },
];
