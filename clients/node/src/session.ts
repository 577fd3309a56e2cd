import { Attempts } from "./attempts.js";
import { Cluster } from "./cluster.js";
import type { Command } from "./connection.js";
import { describe } from "./errors.js";
import type { Hold } from "./hold.js";
import type { Settings } from "./settings.js";
import { WaitSlots } from "./wait-slots.js";
import { Watchdog } from "./watchdog.js";

/** What a client shares with its acquires and leases. */
export class Session {
    readonly cluster: Cluster;
    readonly waitSlots: WaitSlots;
    readonly watchdog = new Watchdog(this);
    readonly #unfinished = new Set<Promise<unknown>>();

    constructor(readonly settings: Settings) {
        this.cluster = new Cluster(settings);
        this.waitSlots = new WaitSlots(settings.maxWaitConnections);
    }

    /** Releases by token, so that no retry can end a later grant. Returns the store's reason for the lease's end. */
    async release({ name, holderToken }: Hold): Promise<string> {
        const reply = await this.track(this.#send(`release ${describe([name])}`, ["LEASE.RELEASE", name, holderToken]));
        const [outcome, reason] = reply as ["released"] | ["lost", string];
        return reason ?? outcome;
    }

    /** Ends a request's wait or its lease, and makes the store refuse copies that arrive later. */
    cancel(name: string, requestId: string): Promise<unknown> {
        const command: Command = ["LEASE.CANCEL", name, this.settings.owner, "REQ", requestId];
        return this.track(this.#send(`cancel the acquire of ${describe([name])}`, command));
    }

    /** Reports a failure as a warning. The lease then expires with its TTL. */
    inBackground(cleanup: Promise<unknown>): void {
        cleanup.catch(this.settings.warn);
    }

    /** Makes `close` wait for the operation. */
    track<T>(operation: Promise<T>): Promise<T> {
        const forget = () => this.#unfinished.delete(operation);
        this.#unfinished.add(operation);
        operation.then(forget, forget);
        return operation;
    }

    async close(): Promise<void> {
        for (const hold of this.watchdog.holds) {
            hold.lose("closed", "the client was closed");
            this.inBackground(this.release(hold));
        }
        this.watchdog.stop();
        while (this.#unfinished.size > 0) await Promise.allSettled(this.#unfinished);
        this.cluster.close();
    }

    /** Repeats a command that is safe to repeat, within the operation timeout. */
    async #send(what: string, command: Command): Promise<unknown> {
        const attempts = new Attempts(what, this.settings.operationTimeoutMs);
        for (;;) {
            const timeoutMs = attempts.timeoutMs(this.settings.requestTimeoutMs);
            try {
                return (await this.cluster.call("request", { command: () => command, timeoutMs })).reply;
            } catch (error) {
                await attempts.failed(error);
            }
        }
    }
}
