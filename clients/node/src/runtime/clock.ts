import os from "node:os";
import { performance } from "node:perf_hooks";

import { clearImmediate, clearTimeout, setImmediate, setTimeout } from "./timers.js";

const UPTIME_RESOLUTION_MS = 10;
const RUNNING_STEP_MS = 100;

/** Sinon's fake timers replace the method. */
const monotonicNow = performance.now.bind(performance);
const uptimeAtStart = os.uptime() * 1000 - monotonicNow();
let wallOffset = Date.now() - monotonicNow();
let suspendedMs = 0;

/**
 * Monotonic milliseconds, including system suspend.
 *
 * On Linux, `performance.now()` stops during a suspend. The uptime does not, but it is slow to read, so it is read only
 * when the wall clock has jumped. A step of the wall clock alone therefore ends no lease.
 */
export function now(): number {
    const monotonic = monotonicNow();
    const offset = Date.now() - monotonic;
    if (process.platform === "linux" && Math.abs(offset - wallOffset) > UPTIME_RESOLUTION_MS) {
        wallOffset = offset;
        suspendedMs = Math.max(suspendedMs, os.uptime() * 1000 - monotonic - uptimeAtStart + UPTIME_RESOLUTION_MS);
    }
    return monotonic + suspendedMs;
}

/**
 * Calls `expired` after `ms`, and returns a function that cancels the call.
 *
 * After a blocked event loop, timers run before sockets are read. The call waits for one more turn of the loop, so that
 * a reply that has already arrived is not taken for a timeout.
 */
export function startTimeout(ms: number, expired: () => void): () => void {
    let immediate: NodeJS.Immediate | undefined;
    const timer = setTimeout(() => (immediate = setImmediate(expired)), Math.max(ms, 1));
    return () => {
        clearTimeout(timer);
        clearImmediate(immediate);
    };
}

/**
 * Like `startTimeout`, but a blocked event loop or a paused process counts as one short step. Opening a connection
 * takes several turns of the loop, and makes no progress in that time.
 */
export function startRunningTimeout(ms: number, expired: () => void): () => void {
    let stop: () => void;
    const step = (leftMs: number): void => {
        const next = leftMs > RUNNING_STEP_MS ? () => step(leftMs - RUNNING_STEP_MS) : expired;
        stop = startTimeout(Math.min(leftMs, RUNNING_STEP_MS), next);
    };
    step(ms);
    return () => stop();
}
