// The time limit of a player's transaction. Its work cannot be stopped, so the transaction is ended without it.

import { now, startTimeout } from "../../runtime/clock.js";
import { TransactionTimeoutError } from "../errors.js";
import type { Link } from "./link.js";

/** How long the lease is kept for the rollback, which may follow a slow statement. The next holder would end the session. */
const ROLLBACK_MS = 1000;

function timedOut(limitMs: number): TransactionTimeoutError {
    const problem = `the transaction was rolled back, because its work took longer than ${limitMs} ms`;
    return new TransactionTimeoutError(`${problem}; the option transactionTimeoutMs sets this limit`);
}

async function expire(link: Link, error: Error, onExpiry: (error: Error) => void): Promise<void> {
    const stopWaiting = startTimeout(ROLLBACK_MS, () => onExpiry(error));
    await link.abandon(error);
    stopWaiting();
    onExpiry(error);
}

/** Runs the work of a transaction, and rejects if it was late. That waits for the work, whereas `onExpiry` does not. */
export async function runWithin<T>(
    limitMs: number | undefined,
    link: Link,
    work: () => Promise<T>,
    onExpiry: (error: Error) => void,
): Promise<T> {
    if (limitMs === undefined) return work();
    const endsAt = now() + limitMs;
    let expiry: Promise<void> | undefined;
    const stopTimeout = startTimeout(limitMs, () => {
        expiry = expire(link, timedOut(limitMs), onExpiry);
    });
    const result = await work().finally(() => {
        stopTimeout();
        return expiry;
    });
    // Work that blocks the event loop returns before the timer fires.
    if (expiry || now() >= endsAt) throw timedOut(limitMs);
    return result;
}
