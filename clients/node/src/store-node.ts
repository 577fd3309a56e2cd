import { now } from "./clock.js";
import { type Admit, type Answer, type Call, Connection } from "./connection.js";
import type { Endpoint, Settings } from "./settings.js";

/**
 * Short requests share one connection and renewals another, so that a backlog cannot delay a renewal. A wait blocks
 * its connection, so each has its own.
 */
export type Lane = "request" | "renewal" | "wait";

const IDLE_WAIT_CONNECTIONS_MAX = 8;
/** How often a lane that borrows the other's connection tries to open its own. */
const REOPEN_EVERY_MS = 1000;

/** The connections to one node. */
export class StoreNode {
    /** When a request last failed here, and when one last got no reply at all. */
    failedAt = -Infinity;
    unreachableAt = -Infinity;
    readonly #endpoint: Endpoint;
    readonly #settings: Settings;
    readonly #admit: Admit;
    readonly #shared: { request?: Connection; renewal?: Connection } = {};
    readonly #waiting = new Set<Connection>();
    readonly #busy = new Map<Call, Connection>();
    #idle: Connection[] = [];
    #reopenAt = 0;

    constructor(endpoint: Endpoint, settings: Settings, admit: Admit) {
        this.#endpoint = endpoint;
        this.#settings = settings;
        this.#admit = admit;
    }

    get hasWaits(): boolean {
        return this.#waiting.size > 0;
    }

    async call(lane: Lane, call: Call): Promise<Answer> {
        if (lane === "wait") return this.#wait(call);
        const connection = this.#connection(lane);
        this.#busy.set(call, connection);
        try {
            return await connection.call(call);
        } finally {
            this.#busy.delete(call);
        }
    }

    /** Fails the waits at this node, so that they are repeated at another. */
    interruptWaits(reason: string): void {
        for (const connection of this.#waiting) connection.close(reason);
    }

    close(): void {
        for (const connection of this.#connections()) connection.close();
    }

    /** Closes the connections to a cluster that the client has left. */
    leaveCluster(id: string): void {
        for (const connection of this.#connections()) {
            if (connection.identity?.id === id) connection.close("the client has moved to another cluster");
        }
    }

    #connections(): Set<Connection> {
        return new Set([...Object.values(this.#shared), ...this.#busy.values(), ...this.#waiting, ...this.#idle]);
    }

    /** A lane without an open connection borrows the other's, so that a full server costs no lease. */
    #connection(lane: "request" | "renewal"): Connection {
        const other = this.#shared[lane === "request" ? "renewal" : "request"];
        let own = this.#shared[lane];
        if (!own || own.isRetired) {
            if (other?.isOpen && now() < this.#reopenAt) return other;
            if (other?.isOpen) this.#reopenAt = now() + REOPEN_EVERY_MS;
            own = this.#shared[lane] = new Connection(this.#endpoint, this.#settings, this.#admit);
        }
        return !own.isOpen && other?.isOpen ? other : own;
    }

    async #wait(call: Call): Promise<Answer> {
        this.#idle = this.#idle.filter((connection) => connection.isOpen);
        const connection = this.#idle.pop() ?? new Connection(this.#endpoint, this.#settings, this.#admit);
        this.#waiting.add(connection);
        try {
            const answer = await connection.call(call);
            if (this.#idle.length < IDLE_WAIT_CONNECTIONS_MAX) this.#idle.push(connection);
            else connection.close();
            return answer;
        } catch (error) {
            connection.close();
            throw error;
        } finally {
            this.#waiting.delete(connection);
        }
    }
}
