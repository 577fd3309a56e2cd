// Tells whether a call is made in the async context of a ledger transaction's work. Timers and sockets inherit that
// context and keep it, so it has no effect once the transaction has settled.

import { AsyncLocalStorage } from "node:async_hooks";

import { OutcomeUnknownError } from "../../errors.js";

type Outcome = "committed" | "failed" | "unknown";

export interface Work {
    isRunning: boolean;
    /** The first write that was refused while the work ran. It fails the transaction. */
    refusal?: Error;
    /** It is set from the end of the work until the transaction has settled. */
    outcome?: Promise<Outcome> | undefined;
    outer: Work | undefined;
}

interface Shared {
    readonly storage: AsyncLocalStorage<Work>;
    running: number;
}

type RunAsWork = <T>(work: () => T | Promise<T>) => Promise<T>;

/** All copies of the package in a process share this, so that each sees the transactions of the others. */
const KEY = Symbol.for("fence-client.running-work");
const shared = ((globalThis as { [KEY]?: Shared })[KEY] ??= { storage: new AsyncLocalStorage(), running: 0 });
const { storage } = shared;

/** The innermost work, from this one outwards, whose transaction has not settled. */
export function unsettled(work: Work | undefined): Work | undefined {
    while (work && !work.isRunning && !work.outcome) work = work.outer;
    return work;
}

export function enclosingWork(): Work | undefined {
    return unsettled(storage.getStore());
}

/** `transact` must run its work through its argument, and resolve only after a commit. */
export async function withWorkContext<T>(transact: (runAsWork: RunAsWork) => Promise<T>): Promise<T> {
    const context: Work = { isRunning: true, outer: enclosingWork() };
    let settle!: (outcome: Outcome) => void;
    const outcome = new Promise<Outcome>((resolve) => (settle = resolve));
    const runAsWork: RunAsWork = async (work) => {
        try {
            // The `await` is inside the context, because a lazy query starts only in its `then`.
            const result = await storage.run(context, async () => await work());
            if (context.refusal) throw context.refusal;
            return result;
        } finally {
            context.isRunning = false;
            context.outcome = outcome;
        }
    };
    shared.running++;
    try {
        const result = await transact(runAsWork);
        settle("committed");
        return result;
    } catch (error) {
        settle(error instanceof OutcomeUnknownError ? "unknown" : "failed");
        throw error;
    } finally {
        context.outcome = undefined;
        // Transactions that each start the next would otherwise form an endless chain.
        context.outer = unsettled(context.outer);
        // On Node.js 20, an enabled storage slows down every promise of the process.
        if (--shared.running === 0) storage.disable();
    }
}
