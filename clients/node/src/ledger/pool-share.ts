import { Queue } from "../queue.js";
import type { Driver } from "./drivers/driver.js";

/** In a smaller pool, a reserved connection would let one slow transaction stop all others. */
const RESERVING_SIZE_MIN = 3;

/** A transaction's claim on one connection. */
interface Seat {
    /** Absent if there is no need to wait. */
    readonly admitted?: Promise<void>;
    readonly leave: () => void;
}

const shares = new WeakMap<object, PoolShare>();

/**
 * Keeps a pool's last connection from the ledger's transactions, for the calls outside them. The transactions may be
 * awaiting such a call, or may all be waiting for locks.
 */
export class PoolShare {
    readonly #holders = new Set<object>();
    /** Calling a waiter admits its transaction. */
    readonly #waiting = new Queue<() => void>();
    readonly #lockWaiters = new Set<object>();
    #size = Infinity;
    #reservations = 0;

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

    hasOneConnection(): boolean {
        return this.#size === 1;
    }

    isFull(): boolean {
        return this.#holders.size >= this.#size;
    }

    /** Keeps the last connection of even a small pool from further transactions, until the returned function is called. */
    reserve(): () => void {
        this.#reservations++;
        return () => {
            this.#reservations--;
            this.#admit();
        };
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

    /** Queues a transaction, unless there is room for it. */
    enter(): Seat {
        if (this.#hasRoom()) return this.enterAtOnce();
        let admit!: () => void;
        const admitted = new Promise<void>((resolve) => (admit = resolve));
        const link = this.#waiting.add(admit);
        const leave = (): void => {
            this.#waiting.remove(link);
            this.#leave(admit);
        };
        return { admitted, leave };
    }

    /** For a transaction that the others may be awaiting. */
    enterAtOnce(): Seat {
        const seat: Seat = { leave: () => this.#leave(seat) };
        this.#holders.add(seat);
        return seat;
    }

    #leave(holder: object): void {
        this.#holders.delete(holder);
        this.#admit();
    }

    #admit(): void {
        for (let link = this.#waiting.first; link && this.#hasRoom(); link = this.#waiting.first) {
            this.#waiting.remove(link);
            this.#holders.add(link.value);
            link.value();
        }
    }

    #hasRoom(): boolean {
        if (this.hasOneConnection()) return true;
        const isReserved = this.#size >= RESERVING_SIZE_MIN || this.#reservations > 0;
        return this.#holders.size < (isReserved ? this.#size - 1 : this.#size);
    }
}
