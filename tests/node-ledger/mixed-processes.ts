// The processes that mixed.test.ts pauses and kills.

import assert from "node:assert/strict";
import { type ChildProcess, fork, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";

import type { Message } from "./mixed-worker.js";

export const REWARD_LEDGER = `${String(process.env.LEASE_TEST_PROGRAMS)}/reward-ledger`;

let messages = 0;

export class Worker {
    process: ChildProcess;
    readonly #waiting = new Map<number, (error?: string) => void>();

    constructor(private readonly args: string[]) {
        this.process = this.#start();
    }

    isStopped(): boolean {
        return /^State:\tT/m.test(readFileSync(`/proc/${String(this.process.pid)}/status`, "utf8"));
    }

    /** Returns the job's error, if it has one. */
    run(message: Omit<Message, "id">): Promise<string | undefined> {
        return new Promise((resolve) => {
            this.#waiting.set(++messages, resolve);
            this.process.send({ ...message, id: messages }, (error) => error && resolve(error.message));
        });
    }

    restart(): void {
        this.process.kill("SIGKILL");
        for (const resolve of this.#waiting.values()) resolve("the worker was killed");
        this.process = this.#start();
    }

    #start(): ChildProcess {
        return fork(new URL("mixed-worker.js", import.meta.url), this.args, { execArgv: [] })
            .on("message", ({ id, error }: { id: number; error?: string }) => this.#waiting.get(id)?.(error))
            .on("exit", (code) => assert.equal(code, null, "a worker has crashed"));
    }
}

export interface Service {
    readonly process: ChildProcess;
    readonly url: string;
}

export async function startService(databaseUrl: string): Promise<Service> {
    const args = ["serve", "--json", "--listen", "127.0.0.1:0", "--store", databaseUrl];
    const process = spawn(REWARD_LEDGER, args, { stdio: ["ignore", "pipe", "ignore"] });
    const [line] = (await Promise.race([once(process.stdout, "data"), once(process, "exit")])) as unknown[];
    assert(line instanceof Buffer, "the service did not start");
    return { process, url: (JSON.parse(line.toString()) as { ready: { http: string } }).ready.http };
}
