import { type Slot, Slots } from "../../runtime/slots.js";
import type { Task } from "../../runtime/task.js";
import type { Connection } from "./connection.js";
import type { Pool as PgPool } from "./pg.js";

/**
 * Keeps the connections of one or several pg pools within one limit.
 *
 * Each caller has a slot. A *spare* connection is an idle one that no caller is about to take. Before a pool opens a
 * connection, the other pools' spare ones are closed until they fit into the free slots.
 */
export class Capacity {
    /** The pool of each idle connection, from the least recently used. */
    readonly idle = new Map<Connection, PgPool>();
    readonly #slots: Slots;
    /** The number of callers that have, or are about to get, a connection of each pool. */
    readonly #users = new Map<PgPool, number>();

    constructor(readonly max: number) {
        this.#slots = new Slots(max);
    }

    /** Waits until the pool may lend one more connection. Pass the result to `leave`. */
    async enter(pool: PgPool, task: Task): Promise<Slot> {
        const slot = this.#slots.claim(task);
        try {
            while (!slot.isGranted()) await task.sleep(Infinity);
        } catch (error) {
            this.#slots.giveUp(slot);
            throw error;
        }
        while (this.#sparesOf(pool) === 0 && this.#spares() > this.#slots.free) await this.closeOldestSpare();
        this.#users.set(pool, (this.#users.get(pool) ?? 0) + 1);
        return slot;
    }

    leave(pool: PgPool, slot: Slot): void {
        const users = (this.#users.get(pool) as number) - 1;
        if (users > 0) this.#users.set(pool, users);
        else this.#users.delete(pool);
        this.#slots.giveUp(slot);
    }

    /** Returns whether there was one. */
    async closeOldestSpare(): Promise<boolean> {
        const [oldest] = [...this.idle].find(([, pool]) => this.#sparesOf(pool) > 0) ?? [];
        if (oldest) await this.#retire(oldest);
        return oldest !== undefined;
    }

    /** Closes the idle connections of one pool, or of all. */
    closeIdle(only?: PgPool): void {
        for (const [connection, pool] of this.idle) {
            if (!only || pool === only) void this.#retire(connection);
        }
    }

    #sparesOf(pool: PgPool): number {
        return Math.max(pool.totalCount - (this.#users.get(pool) ?? 0), 0);
    }

    #spares(): number {
        return [...new Set(this.idle.values())].reduce((sum, pool) => sum + this.#sparesOf(pool), 0);
    }

    #retire(connection: Connection): Promise<void> {
        this.idle.delete(connection);
        return connection.retire();
    }
}
