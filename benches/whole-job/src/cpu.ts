import { readdirSync, readFileSync } from "node:fs";

/** Linux reports CPU time in hundredths of a second. */
const TICK_US = 10_000;

interface ProcessTime {
    readonly pid: number;
    readonly parent: number;
    /** User and system time, including that of children that have exited. */
    readonly ticks: number;
}

function readProcess(pid: number): ProcessTime[] {
    try {
        const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
        const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
        const ticks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0);
        return [{ pid, parent: Number(fields[1]), ticks }];
    } catch {
        // The process has just exited.
        return [];
    }
}

/** The CPU time of these processes and their descendants, in microseconds. */
export function treeCpuUs(roots: readonly number[]): number {
    const all = readdirSync("/proc").map(Number).filter(Number.isInteger).flatMap(readProcess);
    const total = (processes: ProcessTime[]): number =>
        processes.reduce((sum, { pid, ticks }) => sum + ticks + total(all.filter(({ parent }) => parent === pid)), 0);
    return TICK_US * total(all.filter(({ pid }) => roots.includes(pid)));
}
