import { Slots } from "../../runtime/slots.js";
import type { Connection } from "./connection.js";
import type { Pool as PgPool } from "./pg.js";

/**
 * Keeps the connections of one or several pg pools within one limit.
 *
 * Each caller has a slot. A *spare* connection is an idle one that no caller is about to take. Before a pool opens a
 * connection, the other pools' spare ones are closed until they fit into the free slots.
 */
export class Capacity {
    readonly slots: Slots;
    /** The pool of each idle connection, from the least recently used. */
    readonly idle = new Map<Connection, PgPool>();
    /** The number of callers that have, or are about to get, a connection of each pool. */
    readonly #users = new Map<PgPool, number>();

    constructor(readonly max: number) {
        this.slots = new Slots(max);
    }

    /** Whether no connection is open or being opened. */
    get isUnused(): boolean {
        return this.idle.size === 0 && this.#users.size === 0;
    }

    /** Call it with a granted slot. The pool may then lend one connection, until `leave`. */
    async enter(pool: PgPool): Promise<void> {
        while (this.#sparesOf(pool) === 0) {
            const excess = this.#excess();
            if (!excess) break;
            await this.#retire(excess);
        }
        this.#users.set(pool, (this.#users.get(pool) ?? 0) + 1);
    }

    leave(pool: PgPool): void {
        const users = (this.#users.get(pool) as number) - 1;
        if (users > 0) this.#users.set(pool, users);
        else this.#users.delete(pool);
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

    /** The oldest spare connection, if there are too many. */
    #excess(): Connection | undefined {
        const spares = [...new Set(this.idle.values())].reduce((sum, pool) => sum + this.#sparesOf(pool), 0);
        if (spares <= this.slots.free) return undefined;
        return [...this.idle].find(([, pool]) => this.#sparesOf(pool) > 0)?.[0];
    }

    #retire(connection: Connection): Promise<void> {
        this.idle.delete(connection);
        return connection.retire();
    }
}
