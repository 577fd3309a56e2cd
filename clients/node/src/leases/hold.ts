import { LeaseLostError } from "../errors.js";
import type { LeaseRequest } from "../options.js";
import { now } from "../runtime/clock.js";
import { backoff } from "../transport/attempts.js";

/** The assumed difference between the rates of the store's clock and ours. */
const CLOCK_RATE_ERROR = 0.001;

/** What the store said about a lease's time, and when the request for that answer was sent. */
export interface Confirmation {
    readonly sentAt: number;
    readonly waitedMs: number;
    /** -1 if another client has removed the expiry. */
    readonly remainingMs: number;
}

/** One name's grant: until when it is valid, and when it is renewed. */
export class Hold {
    readonly ttlMs: number;
    readonly grantedAt = now();
    /** Set once, when the lease is lost or released. */
    end: LeaseLostError | "released" | undefined;
    onLost: ((error: LeaseLostError) => void) | undefined;
    /** Whether the caller has the lease, so that work may be running under it. */
    isHandedOver = false;
    /** Whether scoped work runs under the lease, so that only the end of that work may release it. */
    isScoped = false;
    /** When a renewal is due, and from when it may join another lease's. `Infinity` while one is in flight. */
    renewAt = Infinity;
    joinAt = Infinity;
    /** The number of renewals that have failed in a row. */
    failures = 0;
    #lastFailure: Error | undefined;
    #deadline = -Infinity;
    readonly #keepUntil: number;
    readonly #holdUntil: number;

    constructor(
        readonly name: string,
        /** Identifies this holder to the store. Co-holders differ in it, but have the same fencing token. */
        readonly holderToken: number,
        readonly fencingToken: number,
        request: LeaseRequest,
        grant: Confirmation,
    ) {
        this.ttlMs = request.ttlMs;
        this.#keepUntil = this.grantedAt + request.minHoldMs;
        this.#holdUntil = this.grantedAt + request.maxHoldMs;
        this.confirm(grant);
    }

    get validUntil(): number {
        return Math.min(this.#deadline, this.#holdUntil);
    }

    /** What remains of the minimum hold. It is not positive once that is over. */
    get minHoldLeftMs(): number {
        return Math.ceil(this.#keepUntil - now());
    }

    /** Whether the store would keep the lease beyond the maximum hold. The next renewal is then the last. */
    get coversMaxHold(): boolean {
        return this.#holdUntil <= this.#deadline;
    }

    /** The TTL of the last renewal, with which the store ends the lease just after this client reports the loss. */
    get finalTtlMs(): number {
        return Math.ceil(Math.max(this.#holdUntil - now(), 0) / (1 - CLOCK_RATE_ERROR) + this.#marginMs);
    }

    get #marginMs(): number {
        return Math.min(Math.max(this.ttlMs / 50, 10), 500);
    }

    /** Compares the deadline with the clock, because a timer may be late. The first call after it reports the loss. */
    isHeld(at = now()): boolean {
        if (this.end === undefined && !(at < this.validUntil)) {
            if (this.coversMaxHold) {
                this.lose("max-hold", "it was held for maxHoldMs");
            } else {
                const cause = this.#lastFailure?.message ?? "the store was slow, or this process was paused or blocked";
                this.lose("deadline", `its deadline passed before the store's confirmation arrived (${cause})`);
            }
        }
        return this.end === undefined;
    }

    /** The store counts from some moment after the request was sent, so a deadline counted from the send comes first. */
    confirm({ sentAt, waitedMs, remainingMs }: Confirmation): void {
        const remaining = remainingMs < 0 ? this.ttlMs : remainingMs;
        const start = sentAt + waitedMs * (1 - CLOCK_RATE_ERROR);
        this.#deadline = start + remaining * (1 - CLOCK_RATE_ERROR) - this.#marginMs;
        const period = Math.min(remaining, this.#holdUntil - start);
        this.renewAt = start + period / 3;
        this.joinAt = start + period / 6;
        this.failures = 0;
        this.#lastFailure = undefined;
    }

    /** Schedules another renewal, early enough that several fit before the deadline. */
    renewalFailed(error: Error): void {
        this.#lastFailure = error;
        this.joinAt = now();
        const pauseMs = backoff(++this.failures, Math.min(this.ttlMs / 32, 100), Math.min(this.ttlMs / 16, 1000));
        this.renewAt = this.joinAt + pauseMs;
    }

    lose(reason: string, explanation?: string): void {
        if (this.end !== undefined) return;
        this.end = new LeaseLostError(this.name, reason, explanation);
        this.onLost?.(this.end);
    }
}
