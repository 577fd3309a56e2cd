import { clearInterval, setInterval } from "node:timers";

import { now } from "./clock.js";
import { type Answer, type Call, CallError } from "./connection.js";
import { RequestRefusedError, StoreUnavailableError } from "./errors.js";
import type { Settings } from "./settings.js";
import { type Lane, StoreNode } from "./store-node.js";

/** How long a node that failed is not preferred, and one that was unreachable is skipped. */
const AVOID_MS = 10_000;
const PROBE_EVERY_MS = 10_000;
/** A blocked connection does not show that its node has stopped, and the cluster drops its waiters after 5 s. */
const PROBE_WHILE_WAITING_EVERY_MS = 1000;

/** A node's reply to `LEASE.LEADER`. */
interface View {
    readonly node: StoreNode;
    readonly leads: boolean;
    readonly knowsLeader: boolean;
    readonly term: number;
}

/** Chooses the node for each request. Any node serves any command, so the choice affects only speed. */
export class Cluster {
    readonly #settings: Settings;
    readonly #nodes: readonly StoreNode[];
    #current: StoreNode;
    #probeTimer: NodeJS.Timeout | undefined;
    #probeAt = 0;
    #probing = false;
    #closed = false;

    constructor(settings: Settings) {
        this.#settings = settings;
        this.#nodes = settings.endpoints.map((endpoint) => new StoreNode(endpoint, settings));
        this.#current = this.#nodes[0] as StoreNode;
    }

    /** Resolves as soon as one node answers. */
    async connect(): Promise<void> {
        const ping = async (node: StoreNode) => {
            await node.call("request", { command: () => ["PING"], timeoutMs: this.#settings.requestTimeoutMs });
            return node;
        };
        try {
            this.#current = await Promise.any(this.#nodes.map(ping));
        } catch (cause) {
            this.close();
            const errors = (cause as AggregateError).errors as CallError[];
            const message = `cannot connect to lease-store: ${errors.map((error) => error.message).join("; ")}`;
            const code = errors.find((error) => error.failure === "refused")?.code;
            throw code ? new RequestRefusedError(message, code) : new StoreUnavailableError(message);
        }
        if (this.#nodes.length > 1) {
            this.#probeTimer = setInterval(() => void this.#probe(), PROBE_WHILE_WAITING_EVERY_MS);
            void this.#probe();
        }
    }

    /** Makes one attempt at the current node, and moves on if that node cannot serve. */
    async call(lane: Lane, call: Call): Promise<Answer> {
        if (this.#closed) throw new CallError("the client is closed", "refused");
        const node = this.#current;
        try {
            return await node.call(lane, call);
        } catch (error) {
            if (error instanceof CallError && error.failure !== "busy" && error.failure !== "refused") {
                // A long wait times out on purpose. The probe finds out whether its node is alive.
                const isLongWait = lane === "wait" && error.failure === "unreachable" && error.mayHaveApplied;
                if (!isLongWait) this.#leave(node, error.failure === "unreachable");
            }
            throw error;
        }
    }

    close(): void {
        this.#closed = true;
        clearInterval(this.#probeTimer);
        for (const node of this.#nodes) node.close();
    }

    /** Moves on once, however many requests failed at `node`. */
    #leave(node: StoreNode, unreachable: boolean): void {
        node.failedAt = now();
        if (unreachable) node.unreachableAt = now();
        if (node !== this.#current) return;
        const index = this.#nodes.indexOf(node);
        const others = [...this.#nodes.slice(index + 1), ...this.#nodes.slice(0, index)];
        this.#current = others.find((other) => now() - other.unreachableAt > AVOID_MS) ?? others[0] ?? node;
    }

    /** Prefers the leader, which saves a hop, and takes waits away from nodes that cannot grant them. */
    async #probe(): Promise<void> {
        if (this.#probing || (now() < this.#probeAt && !this.#nodes.some((node) => node.hasWaits))) return;
        this.#probing = true;
        const views = (await Promise.all(this.#nodes.map((node) => this.#view(node)))).flat();
        this.#probing = false;
        this.#probeAt = now() + PROBE_EVERY_MS;

        const [leader] = views.filter((view) => view.leads).sort((a, b) => b.term - a.term);
        if (!leader) return;
        if (now() - leader.node.failedAt > AVOID_MS) this.#current = leader.node;
        for (const { node, knowsLeader, term } of views) {
            if (!knowsLeader || term < leader.term) node.interruptWaits("the node is cut off from the leader");
        }
    }

    async #view(node: StoreNode): Promise<View[]> {
        const timeoutMs = this.#settings.requestTimeoutMs / 2;
        try {
            const { reply } = await node.call("renewal", { command: () => ["LEASE.LEADER"], timeoutMs });
            const [id, leader, term] = reply as [number, number | null, number];
            return [{ node, leads: id === leader, knowsLeader: leader !== null, term }];
        } catch (error) {
            if (error instanceof CallError && error.failure === "unreachable") {
                this.#leave(node, true);
                node.interruptWaits("the node does not answer");
            }
            return [];
        }
    }
}
