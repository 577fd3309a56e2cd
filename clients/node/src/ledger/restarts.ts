import { now } from "../clock.js";
import type { Driver } from "./drivers/driver.js";
import { BlockedError, TakeoverFailedError } from "./errors.js";
import { isStillLocked } from "./failures.js";
import { PoolShare } from "./pool-share.js";
import { shortWaitMs, untilUnblocked } from "./rewards/blocked.js";
import { Gate } from "./rewards/gate.js";

const LONG_WAIT_AFTER_MS = 1000;
const TURN_MS = 3000;
/** The rest of a driver's limit on a transaction is left for the work. */
const WAIT_SHARE = 0.6;
/** `ledger_take_over` takes this for its default, which does not limit the wait for the player. */
const DEFAULT_WAIT_MS = 5000;

/** One transaction. It waits `waitMs` for its first locks, and calls `onEntered` before it starts its work. */
type Attempt<T> = (waitMs: number, onEntered: () => void) => Promise<T>;

/** The transactions in progress that need the same lock. */
interface Rivals {
    count: number;
    enteredAt: number;
    /** The one that stays in the database's queue until its deadline, and the pool that allowed it. */
    queued?: { waiter: object; share: PoolShare } | undefined;
}

/** Begins a transaction again while another has its fence or its player. The waiters take turns on few connections. */
export class Restarts {
    readonly #retries = new Gate(2);
    readonly #rivals = new Map<string, Rivals>();
    /** Of the transactions that the pool does not let stay in a queue, the one that waits there for `TURN_MS`. */
    #longWaiter: object | undefined;

    constructor(
        private readonly driver: Driver,
        private readonly blockedMsMax: number,
    ) {}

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
                    this.#endWait(progress, rivals);
                    leaveGate();
                };
                const stuckMs = Math.min(blockedMs, now() - rivals.enteredAt);
                const waitMs = Math.max(shortWaitMs(blockedMs), this.#longWaitMs(progress, rivals, stuckMs));
                if (rivals.queued?.waiter === progress) leaveGate();
                try {
                    return { result: await attempt(waitMs, onEntered) };
                } catch (error) {
                    if (progress.hasEntered || !isStillLocked(error)) throw error;
                    progress.refusal = error;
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
        const driverMsMax = WAIT_SHARE * (this.driver.transactionMsMax ?? Infinity);
        const leftMs = Math.floor(Math.min(driverMsMax, this.blockedMsMax - stuckMs));
        const share = PoolShare.of(this.driver);
        if (share?.beginLockWait(waiter)) {
            rivals.queued = { waiter, share };
            return leftMs === DEFAULT_WAIT_MS ? leftMs - 1 : leftMs;
        }
        if (this.#longWaiter) return 0;
        this.#longWaiter = waiter;
        return Math.min(TURN_MS, leftMs);
    }

    #endWait(waiter: object, rivals: Rivals): void {
        if (this.#longWaiter === waiter) this.#longWaiter = undefined;
        if (rivals.queued?.waiter !== waiter) return;
        rivals.queued.share.endLockWait(waiter);
        rivals.queued = undefined;
    }
}
