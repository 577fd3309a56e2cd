import { AwaitMarker } from "../await-marker.js";
import type { Fence } from "../lease.js";

/** The transactions whose work is running. A call that needs their locks would deadlock if that work awaited it. */
export class OpenTransactions {
    readonly #any = new AwaitMarker();
    readonly #byLease = new Map<string, AwaitMarker>();
    #count = 0;

    /** @param shareConnection Whether every call needs the connection that a transaction holds. */
    constructor(readonly shareConnection: boolean) {}

    async run<T>(fences: readonly Fence[], work: () => T | Promise<T>): Promise<T> {
        const marker = new AwaitMarker();
        for (const { name } of fences) this.#byLease.set(name, marker);
        this.#count++;
        try {
            return await this.#any.run(() => marker.run(work));
        } finally {
            this.#count--;
            for (const { name } of fences) {
                if (this.#byLease.get(name) === marker) this.#byLease.delete(name);
            }
        }
    }

    /** Whether a transaction under this lease, or any if none is named, awaits the caller. */
    awaitCaller(lease?: string): false | Promise<boolean> {
        if (this.#count === 0) return false;
        const marker = lease === undefined || this.shareConnection ? this.#any : this.#byLease.get(lease);
        return marker?.awaitsCaller() ?? false;
    }
}
