import { compareBatches } from "./batch.js";
import { measureBytes } from "./bytes.js";
import type { Setup } from "./setup.js";
import { compareNewPlayers, compareReturningPlayers } from "./throughput.js";

/** A result and its regression limit. */
export interface Row {
    readonly name: string;
    readonly min?: number;
    readonly max?: number;
    readonly measure: (setup: Setup) => Promise<number>;
}

export const ROWS: readonly Row[] = [
    { name: "grant:1", min: 0.9, measure: (setup) => compareNewPlayers(setup, 1) },
    { name: "grant:64", min: 2.5, measure: (setup) => compareNewPlayers(setup, 64) },
    { name: "returning", measure: compareReturningPlayers },
    { name: "bytes:grant", max: 1100, measure: (setup) => measureBytes(setup, { replay: false }) },
    { name: "bytes:replay", max: 0, measure: (setup) => measureBytes(setup, { replay: true }) },
    { name: "batch", max: 1.2, measure: (setup) => compareBatches(setup, { onePlayer: false }) },
    { name: "batch:one-player", max: 1.2, measure: (setup) => compareBatches(setup, { onePlayer: true }) },
];
