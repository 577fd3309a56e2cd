import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chownSync, mkdtempSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { waitUntil } from "../wait.js";

export const HOST = "127.0.0.1";

/** Runs a server until standard input closes, as it also does when this process is killed. */
const SUPERVISOR = `
    dir=$1 signal=$2
    shift 2
    "$@" >log 2>&1 &
    read -r _
    while kill -s "$signal" $!; do sleep 0.05; done
    rm -rf "$dir"`;

/** A server's temporary directory and its user, as options of `spawn`. */
export interface Home {
    readonly cwd: string;
    readonly uid?: number;
    readonly gid?: number;
}

export interface Server extends AsyncDisposable {
    /** The ancestor of all of the server's processes. */
    readonly pid: number;
}

/** `user` applies only under root. */
export function createHome(user = "root"): Home {
    const cwd = mkdtempSync(join(tmpdir(), "whole-job-"));
    if (process.getuid?.() !== 0) return { cwd };
    const uid = Number(execFileSync("id", ["-u", user]));
    const gid = Number(execFileSync("id", ["-g", user]));
    chownSync(cwd, uid, gid);
    return { cwd, uid, gid };
}

export async function startServer(
    home: Home,
    command: readonly string[],
    stopSignal: "QUIT" | "KILL",
    isReady: () => Promise<boolean>,
): Promise<Server> {
    const supervisor = spawn("sh", ["-c", SUPERVISOR, "sh", home.cwd, stopSignal, ...command], {
        ...home,
        detached: true,
        stdio: ["pipe", "ignore", "ignore"],
    });
    await once(supervisor, "spawn");
    assert(supervisor.pid);
    const exited = once(supervisor, "exit");
    const stop = async (): Promise<void> => {
        supervisor.stdin.end();
        await exited;
    };
    try {
        await waitUntil("the server is ready", isReady);
    } catch (cause) {
        const log = readFileSync(join(home.cwd, "log"), "utf8");
        await stop();
        throw new Error(`cannot start ${command.join(" ")}\n${log}`, { cause });
    }
    return { pid: supervisor.pid, [Symbol.asyncDispose]: stop };
}
