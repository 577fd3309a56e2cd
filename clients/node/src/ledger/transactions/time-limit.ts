// The time limit of a player's transaction. Its work cannot be stopped, so the transaction is ended without it.

import { now, startTimeout } from "../../runtime/clock.js";
import { TransactionTimeoutError } from "../errors.js";
import type { Link } from "./link.js";

/** How long the lease is kept for the rollback, which may follow a slow statement. The next holder would end the session. */
const ROLLBACK_MS = 1000;

/** Runs the work of a transaction, and rejects if it was late. It settles only after the work has. */
export type RunWork<T> = (link: Link, work: () => Promise<T>) => Promise<T>;

function timedOut(limitMs: number): TransactionTimeoutError {
    const problem = `the transaction was rolled back, because its work took longer than ${limitMs} ms`;
    return new TransactionTimeoutError(`${problem}; the option transactionTimeoutMs sets this limit`);
}

/** Rejects once the work has run for `limitMs`, without waiting for `transact`. */
export function withTimeLimit<T>(limitMs: number, transact: (runWork: RunWork<T>) => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
        const expire = async (link: Link): Promise<void> => {
            const error = timedOut(limitMs);
            const stopWaiting = startTimeout(ROLLBACK_MS, () => reject(error));
            await link.abandon(error);
            stopWaiting();
            reject(error);
        };
        transact(async (link, work) => {
            const endsAt = now() + limitMs;
            let expiry: Promise<void> | undefined;
            const stopTimeout = startTimeout(limitMs, () => {
                expiry = expire(link);
            });
            const result = await work().finally(() => {
                stopTimeout();
                return expiry;
            });
            // Work that blocks the event loop returns before the timer fires.
            if (expiry || now() >= endsAt) throw timedOut(limitMs);
            return result;
        }).then(resolve, reject);
    });
}
