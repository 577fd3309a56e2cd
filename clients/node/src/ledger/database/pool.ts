import { startTimeout } from "../../runtime/clock.js";
import type { Slot } from "../../runtime/slots.js";
import { Task } from "../../runtime/task.js";
import { setTimeout, withRealTicks } from "../../runtime/timers.js";
import { LedgerError } from "../errors.js";
import { loginFailure, serverErrorOf, timeoutError } from "../failures.js";
import type { LedgerConnection } from "../types.js";
import type { Capacity } from "./capacity.js";
import { type Config, withVerification } from "./config.js";
import { Connection } from "./connection.js";
import { loadPg } from "./load-pg.js";
import type { Client, Pg, Pool as PgPool } from "./pg.js";

const TOO_MANY_CONNECTIONS = "53300";
/** How long the pool stays smaller after the server has refused a connection. */
const SERVER_FULL_MS = 1000;

interface Loan {
    readonly pool: PgPool;
    readonly connection: Connection;
    readonly slot: Slot;
}

function missingPg(cause: unknown): never {
    throw new LedgerError("the ledger needs the package pg; run npm install pg", { cause });
}

/** The ledger's own connections. Callers queue here, so that pg's `connectionTimeoutMillis` limits only logins. */
export class Pool {
    readonly #pool: PgPool | Promise<PgPool>;
    readonly #connections = new WeakMap<Client, Connection>();
    readonly #prepared = new WeakSet<Connection>();

    constructor(
        private readonly config: Config,
        private readonly capacity: Capacity,
        readonly callTimeoutMs: number,
    ) {
        const pg = loadPg(missingPg);
        this.#pool = "then" in pg ? pg.then((loaded) => this.#create(loaded)) : this.#create(pg);
        // The first call reports the failure.
        Promise.resolve(this.#pool).catch(() => undefined);
    }

    /** Lends a connection to `work`. The wait for it is limited to `callTimeoutMs`. */
    async use<T>(work: (connection: Connection) => Promise<T>): Promise<T> {
        const loan = await this.#checkOut();
        try {
            return await work(loan.connection);
        } finally {
            this.#release(loan);
        }
    }

    async close(): Promise<void> {
        const pool = await Promise.resolve(this.#pool).catch(() => undefined);
        await pool?.end();
    }

    #create(pg: Pg): PgPool {
        const { max, idle } = this.capacity;
        const connectionOf = (client: Client): Connection => this.#connections.get(client) as Connection;
        // Only recent versions of pg have `onConnect`, and they do not limit its time.
        const pool = new pg.Pool({ ...withVerification(pg, this.config), max, onConnect: undefined });
        pool.on("connect", (client) => this.#connections.set(client, new Connection(client, this.callTimeoutMs)));
        pool.on("release", (isDestroyed, client) => isDestroyed || idle.set(connectionOf(client), pool));
        pool.on("acquire", (client) => idle.delete(connectionOf(client)));
        pool.on("remove", (client) => idle.delete(connectionOf(client)));
        // The pool has already removed the idle connection that failed.
        pool.on("error", () => undefined);
        return pool;
    }

    async #checkOut(): Promise<Loan> {
        const task = new Task();
        const opening = this.#open(task);
        try {
            return await this.#inTime(task, opening);
        } catch (error) {
            // A login continues after the timeout.
            opening.then((late) => this.#release(late)).catch(() => undefined);
            throw error;
        }
    }

    async #open(task: Task): Promise<Loan> {
        const pool = await this.#pool;
        const { slots } = this.capacity;
        for (;;) {
            const slot = slots.claim(task);
            try {
                while (!slot.isGranted()) await task.sleep(Infinity);
                return { pool, connection: await this.#connect(pool), slot };
            } catch (error) {
                if (serverErrorOf(error)?.state !== TOO_MANY_CONNECTIONS || this.capacity.isUnused) {
                    slots.giveUp(slot);
                    throw loginFailure(error);
                }
                // The slot stays taken, so that this caller queues for an open connection. Its timeout keeps the process alive.
                setTimeout(() => slots.giveUp(slot), SERVER_FULL_MS).unref();
                task.throwIfAborted();
            }
        }
    }

    async #connect(pool: PgPool): Promise<Connection> {
        await this.capacity.enter(pool);
        try {
            const client = await withRealTicks(() => pool.connect());
            const connection = this.#connections.get(client) as Connection;
            if (!this.#prepared.has(connection)) await this.#prepare(connection);
            return connection;
        } catch (error) {
            this.capacity.leave(pool);
            throw error;
        }
    }

    async #prepare(connection: Connection): Promise<void> {
        try {
            const client = connection.client as unknown as LedgerConnection;
            await this.#inTime(new Task(), Promise.resolve(this.config.onConnect?.(client)));
            if (connection.status !== "I") throw new LedgerError("onConnect has left a transaction open");
            this.#prepared.add(connection);
        } catch (error) {
            connection.client.release(true);
            throw error;
        }
    }

    #inTime<T>(task: Task, step: Promise<T>): Promise<T> {
        const stopTimeout = startTimeout(this.callTimeoutMs, () => task.abort(timeoutError(this.callTimeoutMs)));
        return task.waitFor(step).finally(stopTimeout);
    }

    #release({ pool, connection, slot }: Loan): void {
        // The idle connections have probably met the same fate, and each would fail one more call.
        if (connection.isLost) this.capacity.closeIdle();
        else if (connection.isReadOnly) this.capacity.closeIdle(pool);
        connection.client.release(!connection.isReusable);
        this.capacity.leave(pool);
        this.capacity.slots.giveUp(slot);
    }
}
