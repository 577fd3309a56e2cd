// Schedules the tries of a transaction that waits for its fence or its player. It returns its connection between short
// tries.
//
// Short tries could always lose to other sessions. After a second, one waiter for each lock therefore keeps its
// connection for a *full wait* in PostgreSQL: a second less than `callTimeoutMs`, but at least half of it.
//
// Such waiters get at most half of the transactions' connections, and none of two. The waiters for further locks take
// turns on one more connection. A lock's turns double from 3 s, and the one that would reach `callTimeoutMs` is a full wait.
//
// A waiter fails once `callTimeoutMs` has passed and a full wait for its lock has failed, or else after twice that
// time. The time restarts whenever another transaction of its ledger gets the lock.

import { now } from "../../runtime/clock.js";
import { BlockedError, TakeoverFailedError } from "../errors.js";
import { isStillLocked } from "../failures.js";
import { shortWaitMs, untilUnblocked } from "../rewards/blocked.js";
import { Gate } from "../rewards/gate.js";

const LONG_WAIT_AFTER_MS = 1000;
const FIRST_TURN_MS = 3000;
/** A wait ends this long before its statement would time out. */
const REPLY_MS = 1000;
/** `ledger_take_over` takes this for its default, which does not limit the wait for the player. */
const DEFAULT_WAIT_MS = 5000;

/** One transaction. It waits for its first locks, and calls `onEntered` before it starts its work. */
type Attempt<T> = (waitMs: number, onEntered: () => void) => Promise<T>;

/** The transactions in progress that need the same lock. */
interface Rivals {
    count: number;
    enteredAt: number;
    /** When a full wait last failed. */
    refusedAt: number;
    turnMs: number;
    /** The one that stays in the database's queue for a full wait. */
    queued?: object | undefined;
}

/** The connections on which transactions may wait long, for all ledgers that share a limit. */
export class LongWaits {
    /** How many more locks may have a waiter in the database's queue. */
    freeQueues: number;
    /** Of the transactions that cannot stay in a queue, the one that has its turn there. */
    inTurn: object | undefined;

    /** @param seats The number of transactions that can run at once. */
    constructor(seats: number) {
        this.freeQueues = seats > 2 ? Math.floor(seats / 2) : 0;
    }
}

/**
 * Begins a transaction again while another has its fence or its player. The waiters take turns on few connections.
 *
 * Only a full wait tells a long queue from a frozen holder. Until its lock has had one, a waiter has twice the time.
 */
export class Restarts {
    readonly #retries = new Gate(2);
    readonly #rivals = new Map<string, Rivals>();
    /** The longest wait that the timeouts allow one transaction. */
    readonly #fullWaitMs: number;

    constructor(
        private readonly longWaits: LongWaits,
        private readonly blockedMsMax: number,
    ) {
        this.#fullWaitMs = Math.max(blockedMsMax - REPLY_MS, blockedMsMax / 2);
    }

    /** @param lock The lock to wait for. The wait restarts whenever another transaction acquires it. */
    async untilEntered<T>(lock: string, attempt: Attempt<T>): Promise<T> {
        const rivals = this.#rivals.get(lock) ?? { count: 0, enteredAt: 0, refusedAt: 0, turnMs: FIRST_TURN_MS };
        this.#rivals.set(lock, rivals);
        rivals.count++;
        const startedAt = now();
        const progressAt = (): number => Math.max(startedAt, rivals.enteredAt);
        const blockedMsMax = (): number => this.blockedMsMax * (rivals.refusedAt > progressAt() ? 1 : 2);
        const schedule = { retries: this.#retries, blockedMsMax, progressAt };
        const progress: { hasEntered?: true; refusal?: unknown } = {};
        try {
            const { result } = await untilUnblocked("begin a transaction", schedule, async (blockedMs, leaveGate) => {
                const onEntered = (): void => {
                    progress.hasEntered = true;
                    rivals.enteredAt = now();
                    this.#endWait(progress, rivals);
                    leaveGate();
                };
                const stuckMs = Math.min(blockedMs, now() - rivals.enteredAt);
                const longMs = Math.min(this.#longWaitMs(progress, rivals, stuckMs), blockedMsMax() - stuckMs);
                if (rivals.queued === progress) leaveGate();
                try {
                    return { result: await attempt(waitOf(shortWaitMs(blockedMs), longMs), onEntered) };
                } catch (error) {
                    if (progress.hasEntered || !isStillLocked(error)) throw error;
                    progress.refusal = error;
                    if (longMs === this.#fullWaitMs) rivals.refusedAt = now();
                    else if (this.longWaits.inTurn === progress) rivals.turnMs *= 2;
                    return undefined;
                } finally {
                    this.#endWait(progress, rivals);
                }
            });
            return result;
        } catch (error) {
            const hasGivenUp = error instanceof BlockedError && !progress.hasEntered;
            throw hasGivenUp && progress.refusal instanceof TakeoverFailedError ? progress.refusal : error;
        } finally {
            if (--rivals.count === 0) this.#rivals.delete(lock);
        }
    }

    /** A short wait never reaches the front of the lock's queue while other sessions keep joining that. */
    #longWaitMs(waiter: object, rivals: Rivals, stuckMs: number): number {
        if (stuckMs < LONG_WAIT_AFTER_MS || rivals.queued) return 0;
        if (this.longWaits.freeQueues > 0) {
            this.longWaits.freeQueues--;
            rivals.queued = waiter;
            return this.#fullWaitMs;
        }
        if (this.longWaits.inTurn) return 0;
        this.longWaits.inTurn = waiter;
        const isLastTurn = stuckMs + rivals.turnMs >= this.blockedMsMax;
        return isLastTurn ? this.#fullWaitMs : Math.min(rivals.turnMs, this.#fullWaitMs);
    }

    #endWait(waiter: object, rivals: Rivals): void {
        if (this.longWaits.inTurn === waiter) this.longWaits.inTurn = undefined;
        if (rivals.queued !== waiter) return;
        this.longWaits.freeQueues++;
        rivals.queued = undefined;
    }
}

function waitOf(shortMs: number, longMs: number): number {
    const ms = Math.max(shortMs, Math.floor(longMs));
    return ms === DEFAULT_WAIT_MS ? ms - 1 : ms;
}
