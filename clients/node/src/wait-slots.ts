import { startTimeout } from "./clock.js";

/** A claim to one of the connections for waiting. */
export class WaitSlot {
    isGranted = false;
    #wake: (() => void) | undefined;

    grant(): void {
        this.isGranted = true;
        this.#wake?.();
    }

    /** Resolves when the slot is granted, the time is over or the signal aborts. The claim keeps its place. */
    async wait(ms: number, signal: AbortSignal): Promise<void> {
        if (this.isGranted || signal.aborted) return;
        await new Promise<void>((resolve) => {
            const wake = () => {
                stopTimeout();
                signal.removeEventListener("abort", wake);
                resolve();
            };
            const stopTimeout = startTimeout(ms, wake);
            signal.addEventListener("abort", wake);
            this.#wake = wake;
        });
    }
}

/** Limits the number of acquires that block a connection, and admits the others in order of arrival. */
export class WaitSlots {
    #free: number;
    readonly #queue = new Set<WaitSlot>();

    constructor(count: number) {
        this.#free = count;
    }

    claim(): WaitSlot {
        const slot = new WaitSlot();
        this.#queue.add(slot);
        this.#admit();
        return slot;
    }

    giveUp(slot: WaitSlot): void {
        if (!this.#queue.delete(slot)) this.#free++;
        this.#admit();
    }

    #admit(): void {
        for (const slot of this.#queue) {
            if (this.#free === 0) return;
            this.#free--;
            this.#queue.delete(slot);
            slot.grant();
        }
    }
}
