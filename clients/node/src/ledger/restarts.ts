import { now } from "../clock.js";
import { BlockedError, TakeoverFailedError } from "./errors.js";
import { isStillLocked } from "./failures.js";
import { shortWaitMs, untilUnblocked } from "./rewards/blocked.js";
import { Gate } from "./rewards/gate.js";

const LONG_WAIT_AFTER_MS = 1000;
/** Below the five seconds after which Prisma ends a transaction by default. */
const LONG_WAIT_MS = 3000;

/** One transaction. It waits `waitMs` for its first locks, and calls `onEntered` before it starts its work. */
type Attempt<T> = (waitMs: number, onEntered: () => void) => Promise<T>;

/** The transactions in progress that need the same lock. */
interface Rivals {
    count: number;
    enteredAt: number;
}

/** Begins a transaction again while another has its fence or its player. The waiters take turns on few connections. */
export class Restarts {
    readonly #retries = new Gate(2);
    readonly #rivals = new Map<string, Rivals>();
    /** The one transaction that may keep a connection through a long wait. */
    #longWaiter: object | undefined;

    constructor(private readonly blockedMsMax: number) {}

    /** @param lock Names what the transaction waits for. Its wait starts anew whenever another one gets that. */
    async untilEntered<T>(lock: string, attempt: Attempt<T>): Promise<T> {
        const rivals = this.#rivals.get(lock) ?? { count: 0, enteredAt: 0 };
        this.#rivals.set(lock, rivals);
        rivals.count++;
        const progressAt = (): number => rivals.enteredAt;
        const schedule = { retries: this.#retries, blockedMsMax: this.blockedMsMax, progressAt };
        const progress: { hasEntered?: true; refusal?: unknown } = {};
        try {
            const { result } = await untilUnblocked("begin a transaction", schedule, async (blockedMs, leaveGate) => {
                const onEntered = (): void => {
                    progress.hasEntered = true;
                    rivals.enteredAt = now();
                    this.#endWait(progress);
                    leaveGate();
                };
                const stuckMs = Math.min(blockedMs, now() - rivals.enteredAt);
                const waitMs = Math.max(shortWaitMs(blockedMs), this.#longWaitMs(progress, stuckMs));
                try {
                    return { result: await attempt(waitMs, onEntered) };
                } catch (error) {
                    if (progress.hasEntered || !isStillLocked(error)) throw error;
                    progress.refusal = error;
                    return undefined;
                } finally {
                    this.#endWait(progress);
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
    #longWaitMs(waiter: object, stuckMs: number): number {
        if (stuckMs < LONG_WAIT_AFTER_MS || this.#longWaiter) return 0;
        this.#longWaiter = waiter;
        return Math.min(LONG_WAIT_MS, Math.floor(this.blockedMsMax - stuckMs));
    }

    #endWait(waiter: object): void {
        if (this.#longWaiter === waiter) this.#longWaiter = undefined;
    }
}
