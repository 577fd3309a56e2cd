// Lets a call on a ledger find and join the transaction in whose work it is made.

import { AsyncLocalStorage } from "node:async_hooks";

import { OutcomeUnknownError } from "../errors.js";
import { nextTurn } from "../timers.js";
import type { Driver, Source } from "./drivers/driver.js";
import { RolledBackError } from "./errors.js";
import type { Scope } from "./scope.js";
import { WatchedPromise } from "./watched-promise.js";

const storage = new AsyncLocalStorage<readonly RunningWork[]>();
let running = 0;

/** The application's function in one transaction. */
export class RunningWork {
    #isRunning = false;
    /** Wakes the calls that nothing has awaited yet. */
    readonly #onReturn: (() => void)[] = [];
    readonly #joined: Promise<unknown>[] = [];

    /** @param transaction Returns the promise of the whole transaction. */
    constructor(
        readonly source: Source | undefined,
        readonly scope: Scope,
        private readonly transaction: () => Promise<unknown>,
    ) {}

    /** Innermost first. Timers and sockets keep their context after the work has returned, so that is checked. */
    static aroundCaller(): RunningWork[] | undefined {
        return running === 0 ? undefined : storage.getStore()?.filter((work) => work.#isRunning);
    }

    /** The innermost work around the caller that holds a connection of this driver's pool. */
    static onPoolOf(driver: Driver): RunningWork | undefined {
        const around = RunningWork.aroundCaller();
        const source = around && driver.source?.();
        return source && around.find((work) => work.source?.pool === source.pool);
    }

    /** Runs `work`, and waits for the calls that have joined it. */
    async run<T>(work: () => T | Promise<T>): Promise<T> {
        const context = [this, ...(RunningWork.aroundCaller() ?? [])];
        this.#isRunning = true;
        running++;
        try {
            // A query builder's result starts only when it is awaited.
            return await storage.run(context, async () => await work());
        } finally {
            this.#isRunning = false;
            // On Node.js 20, an enabled storage slows down every promise of the process.
            if (--running === 0) storage.disable();
            for (const wake of this.#onReturn.splice(0)) wake();
            if (this.#joined.length > 0) await Promise.allSettled(this.#joined.splice(0));
        }
    }

    /** Runs `inside` once the result is awaited. If the work returns first, `after` runs after the transaction. */
    join<T>(inside: () => Promise<T>, after: () => Promise<T>): Promise<T> {
        let wake!: () => void;
        const woken = new Promise<void>((resolve) => (wake = resolve));
        const start = async (): Promise<T> => {
            await woken;
            const wasAwaited = this.#isRunning;
            // Work that only attaches a handler and returns does not wait for the call.
            await nextTurn();
            if (this.#isRunning) return this.#runInside(inside);
            await (wasAwaited ? this.#committed() : this.transaction().catch(() => undefined));
            return after();
        };
        const result = new WatchedPromise<T>((resolve) => resolve(start()));
        result.onAwait = wake;
        this.#onReturn.push(wake);
        return result;
    }

    async #runInside<T>(inside: () => Promise<T>): Promise<T> {
        const call = inside();
        this.#joined.push(call);
        const result = await call;
        if (!this.#isRunning) await this.#committed();
        return result;
    }

    async #committed(): Promise<void> {
        try {
            await this.transaction();
        } catch (cause) {
            if (cause instanceof OutcomeUnknownError) throw cause;
            throw new RolledBackError("the call was made in a ledger transaction that rolled back", { cause });
        }
    }
}
