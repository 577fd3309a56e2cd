import { startTimeout } from "../../runtime/clock.js";
import { type Slot, Slots } from "../../runtime/slots.js";
import { Task } from "../../runtime/task.js";
import { setTimeout, withRealTicks } from "../../runtime/timers.js";
import { LedgerError } from "../errors.js";
import { loginFailure, serverErrorOf, timeoutError } from "../failures.js";
import type { LedgerConnection } from "../types.js";
import type { Capacity } from "./capacity.js";
import type { Config } from "./config.js";
import { Connection } from "./connection.js";
import { loadPg } from "./load-pg.js";
import type { Client, Pg, Pool as PgPool } from "./pg.js";
import { newClient } from "./tls.js";

const TOO_MANY_CONNECTIONS = "53300";
/** How long the pool stays smaller after the server has refused a connection. */
const SERVER_FULL_MS = 1000;

interface Loan {
    readonly pool: PgPool;
    readonly connection: Connection;
    readonly turn: Slot;
    readonly slot: Slot;
}

function missingPg(cause: unknown): never {
    throw new LedgerError("the ledger needs the package pg; run npm install pg", { cause });
}

/** The ledger's own connections. Callers queue here, so that pg's `connectionTimeoutMillis` limits only logins. */
export class Pool {
    readonly #pool: PgPool | Promise<PgPool>;
    /** A full server reduces these, and not the slots that other ledgers share. */
    readonly #turns: Slots;
    readonly #connections = new WeakMap<Client, Connection>();
    readonly #prepared = new WeakSet<Connection>();

    constructor(
        private readonly config: Config,
        private readonly capacity: Capacity,
        readonly callTimeoutMs: number,
    ) {
        this.#turns = new Slots(capacity.max);
        const pg = loadPg(missingPg);
        this.#pool = "then" in pg ? pg.then((loaded) => this.#create(loaded)) : this.#create(pg);
        // The first call reports the failure.
        Promise.resolve(this.#pool).catch(() => undefined);
    }

    /** Lends a connection to `work`, which can release it early. The wait for it is limited to `callTimeoutMs`. */
    async use<T>(work: (connection: Connection, release: () => void) => Promise<T>): Promise<T> {
        const loan = await this.#checkOut();
        let isLent = true;
        const release = (): void => {
            if (isLent) this.#release(loan);
            isLent = false;
        };
        try {
            return await work(loan.connection, release);
        } finally {
            release();
        }
    }

    async close(): Promise<void> {
        const pool = await Promise.resolve(this.#pool).catch(() => undefined);
        await pool?.end();
    }

    #create(pg: Pg): PgPool {
        const { config } = this;
        const { max, idle } = this.capacity;
        const connectionOf = (client: Client): Connection => this.#connections.get(client) as Connection;
        // This reports unusable settings at once.
        newClient(pg, { ...config, stream: undefined });
        // The pool calls it with `new`.
        function VerifyingClient(): Client {
            return newClient(pg, config);
        }
        // Only recent versions of pg have `onConnect`, and they do not limit its time.
        const pool = new pg.Pool({ ...config, max, Client: VerifyingClient, onConnect: undefined });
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
        for (let hasMadeRoom = false; ;) {
            const turn = this.#turns.claim(task);
            try {
                while (!turn.isGranted()) await task.sleep(Infinity);
                return await this.#connect(pool, turn);
            } catch (error) {
                const isFull = serverErrorOf(error)?.state === TOO_MANY_CONNECTIONS;
                if (isFull && pool.totalCount > 0) {
                    // The turn stays taken, so that this caller queues for an open connection. Its timeout keeps the process alive.
                    setTimeout(() => this.#turns.giveUp(turn), SERVER_FULL_MS).unref();
                } else {
                    this.#turns.giveUp(turn);
                    // Only once, because the limit may be that of this ledger's own role or database.
                    hasMadeRoom = isFull && !hasMadeRoom && (await this.capacity.closeOldestSpare());
                    if (!hasMadeRoom) throw loginFailure(error);
                }
                task.throwIfAborted();
            }
        }
    }

    async #connect(pool: PgPool, turn: Slot): Promise<Loan> {
        const slot = await this.capacity.enter(pool, turn.task);
        try {
            const client = await withRealTicks(() => pool.connect());
            const connection = this.#connections.get(client) as Connection;
            if (!this.#prepared.has(connection)) await this.#prepare(connection);
            return { pool, connection, turn, slot };
        } catch (error) {
            this.capacity.leave(pool, slot);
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

    #release({ pool, connection, turn, slot }: Loan): void {
        // The idle connections have probably met the same fate, and each would fail one more call.
        if (connection.isLost) this.capacity.closeIdle();
        else if (connection.isReadOnly) this.capacity.closeIdle(pool);
        connection.client.release(!connection.isReusable);
        this.capacity.leave(pool, slot);
        this.#turns.giveUp(turn);
    }
}
