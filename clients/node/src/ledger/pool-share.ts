import { now, startTimeout } from "../clock.js";
import { type Link, Queue } from "../queue.js";
import type { Driver } from "./drivers/driver.js";
import type { Scope } from "./scope.js";

const STALLED_AFTER_MS = 500;
/** Below the five seconds after which Prisma ends a transaction by default. */
const RESERVED_MS_MAX = 3000;
const RECHECK_MS = 100;

/** A transaction's claim on one connection. */
export interface Seat {
    readonly scope: Scope;
    /** Whether its player is locked before its work starts, so that the work is unlikely to wait for a lock. */
    readonly locksPlayer: boolean;
    /** Whether another transaction of the pool is known to await this one. */
    readonly isNested: boolean;
}

interface Waiter {
    readonly seat: Seat;
    readonly admit: () => void;
}

const shares = new WeakMap<object, PoolShare>();

/**
 * Keeps a pool's last connection from the ledger's transactions, for the calls outside them. The transactions may be
 * awaiting such a call, or may all be waiting for locks.
 *
 * The others may also be waiting for the next transaction, so that one gets the last connection once they have stalled.
 * Other calls, and a statement that may be waiting for a lock, delay that only for a limited time.
 */
export class PoolShare {
    /** When each took its connection. */
    readonly #holders = new Map<Seat, number>();
    readonly #waiting = new Queue<Waiter>();
    /** The last one to pass the queue. None follows while it has its connection, so the queue's first is not starved. */
    #overtaker: Seat | undefined;
    readonly #lockWaiters = new Set<object>();
    #size = Infinity;
    #calledAt = -Infinity;
    #stopTimeout: (() => void) | undefined;

    /** All ledgers on a pool have the same share. */
    static of(driver: Driver): PoolShare | undefined {
        const source = driver.source?.();
        if (!source) return undefined;
        let share = shares.get(source.pool);
        if (!share) shares.set(source.pool, (share = new PoolShare()));
        // pg also accepts the text of an environment variable.
        share.#size = Number(source.size) || share.#size;
        return share;
    }

    isFull(): boolean {
        return this.#holders.size >= this.#size;
    }

    /** Records that a call outside a transaction wants a connection. */
    noteCall(): void {
        this.#calledAt = now();
    }

    /** Whether `waiter` may keep a connection until it gets a lock. Less than half of the pool is used for that. */
    beginLockWait(waiter: object): boolean {
        const limit = Number.isFinite(this.#size) ? Math.ceil(this.#size / 2) - 1 : 1;
        if (this.#lockWaiters.size >= limit) return false;
        this.#lockWaiters.add(waiter);
        return true;
    }

    endLockWait(waiter: object): void {
        this.#lockWaiters.delete(waiter);
    }

    /** `admitted` is absent if there is no need to wait. Call `leave` in either case. */
    enter(seat: Seat): { admitted?: Promise<void>; leave: () => void } {
        const leave = (): void => {
            this.#holders.delete(seat);
            if (seat === this.#overtaker) this.#overtaker = undefined;
            this.#admit();
        };
        if (seat.isNested || this.#size === 1 || this.#holders.size < this.#size - 1) {
            this.#holders.set(seat, now());
            return { leave };
        }
        let admit!: () => void;
        const admitted = new Promise<void>((resolve) => (admit = resolve));
        const link = this.#waiting.add({ seat, admit });
        this.#admit();
        return {
            admitted,
            leave: () => {
                this.#waiting.remove(link);
                leave();
            },
        };
    }

    #admit(): void {
        for (let link = this.#next(); link; link = this.#next()) {
            if (link !== this.#waiting.first) this.#overtaker = link.value.seat;
            this.#waiting.remove(link);
            this.#holders.set(link.value.seat, now());
            link.value.admit();
        }
        if (this.#waiting.size === 0) {
            this.#stopTimeout?.();
            this.#stopTimeout = undefined;
            return;
        }
        this.#stopTimeout ??= startTimeout(RECHECK_MS, () => {
            this.#stopTimeout = undefined;
            this.#admit();
        });
    }

    #next(): Link<Waiter> | undefined {
        let link = this.#waiting.first;
        if (!link || this.#holders.size < this.#size - 1) return link;
        if (this.isFull()) return undefined;
        const stalledMs = now() - Math.max(...this.#holders.values());
        if (stalledMs < STALLED_AFTER_MS) return undefined;
        const isBlocked = [...this.#holders.keys()].some(({ scope }) => scope.isInStatement());
        if (stalledMs >= (isBlocked ? link.value.seat.scope.timeoutMs : RESERVED_MS_MAX)) return link;
        if (!isBlocked) return now() - this.#calledAt > STALLED_AFTER_MS ? link : undefined;
        while (link && !link.value.seat.locksPlayer) link = this.#overtaker ? undefined : link.next;
        return link;
    }
}
