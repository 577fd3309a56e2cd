import { setTimeout as sleep } from "node:timers/promises";

import { now } from "./clock.js";
import { CallError } from "./connection.js";
import { type FenceError, OutcomeUnknownError, RequestRefusedError, StoreUnavailableError } from "./errors.js";

const PAUSE_MS_MIN = 25;
const PAUSE_MS_MAX = 400;

/** An exponential backoff with jitter, for the given number of failures in a row. */
export function backoff(failures: number, firstMs: number, maxMs: number): number {
    return Math.min(firstMs * 2 ** (failures - 1), maxMs) * (0.5 + Math.random() / 2);
}

/** The attempts of one operation: how long they go on, and whether one of them may have been applied. */
export class Attempts {
    mayHaveApplied = false;
    readonly #what: string;
    readonly #until: number;
    #failures = 0;
    #wasUnreachable = false;

    /** `what` completes "cannot ..". The operation is never given up before `waitMs` are over. */
    constructor(what: string, timeoutMs: number, waitMs = 0) {
        this.#what = what;
        this.#until = now() + Math.max(timeoutMs, waitMs + PAUSE_MS_MAX);
    }

    /** The next attempt's timeout. A store that answers gets all of it, or its refusal would become an unknown outcome. */
    timeoutMs(fullMs: number): number {
        return this.#wasUnreachable ? Math.min(fullMs, Math.max(this.#until - now(), PAUSE_MS_MAX)) : fullMs;
    }

    /** The store was serving until now, so the next failure is retried quickly. */
    resetBackoff(): void {
        this.#failures = 0;
    }

    /** Pauses before the next attempt, or throws the operation's error if there is none. */
    async failed(error: unknown, signal?: AbortSignal): Promise<void> {
        if (!(error instanceof CallError)) throw error;
        this.mayHaveApplied ||= error.mayHaveApplied;
        this.#wasUnreachable = error.failure === "unreachable";
        const pauseMs = backoff(++this.#failures, PAUSE_MS_MIN, PAUSE_MS_MAX);
        if (error.failure === "refused" || now() + pauseMs > this.#until) throw this.#error(error);
        await sleep(pauseMs, undefined, { signal }).catch(() => signal?.throwIfAborted());
    }

    #error({ message, failure, code }: CallError): FenceError {
        if (this.mayHaveApplied) {
            return new OutcomeUnknownError(`the request to ${this.#what} may or may not have been applied: ${message}`);
        }
        return code !== undefined && failure !== "unserved"
            ? new RequestRefusedError(`cannot ${this.#what}: ${message}`, code)
            : new StoreUnavailableError(`cannot ${this.#what}: the store is unavailable: ${message}`);
    }
}
