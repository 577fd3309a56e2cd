import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { waitUntil } from "../src/wait.js";

export type PausePoint = "before-commit" | "mid-statement";

export interface PausedWorker extends Disposable {
    /** Lets the worker finish, and returns its output. */
    resume(): Promise<string>;
}

/** Starts worker.ts, and waits until the kernel has stopped it. */
export async function startPausedWorker(store: string, url: string, point: PausePoint): Promise<PausedWorker> {
    const script = fileURLToPath(new URL("worker.js", import.meta.url));
    // A stopped process would otherwise outlive an interrupted test.
    const run = promisify(execFile)("setpriv", ["--pdeathsig", "KILL", process.execPath, script, store, url, point]);
    const output = run.then(({ stdout }) => stdout.trim(), String);
    const { child } = run;
    await waitUntil("the worker has stopped", async () => {
        return (
            child.exitCode !== null || /^State:\tT/m.test(await readFile(`/proc/${String(child.pid)}/status`, "utf8"))
        );
    });
    if (child.exitCode !== null) assert.fail(`the worker exited before its pause: ${await output}`);
    return {
        resume: () => {
            child.kill("SIGCONT");
            return output;
        },
        [Symbol.dispose]: () => void child.kill("SIGKILL"),
    };
}
