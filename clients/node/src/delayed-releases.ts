import { clearTimeout, setTimeout } from "./timers.js";

export const RELEASE_DELAY_MS = 1;

/** Holds a busy client's background releases until its next acquire, so that they share a write and a log entry. */
export class DelayedReleases {
    readonly #sends: (() => void)[] = [];
    #timer: NodeJS.Timeout | undefined;
    #lastReleaseAt = -Infinity;
    #isClosed = false;

    recordRelease(now: number): void {
        this.#lastReleaseAt = now;
    }

    /** Whether an acquire follows the last release closely. The next one will then probably do so too. */
    isBusy(now: number): boolean {
        return now - this.#lastReleaseAt < RELEASE_DELAY_MS;
    }

    delay<T>(send: () => Promise<T>): Promise<T> {
        if (this.#isClosed) return send();
        this.#timer ??= setTimeout(() => this.flush(), RELEASE_DELAY_MS);
        return new Promise((resolve) => this.#sends.push(() => resolve(send())));
    }

    flush(): void {
        clearTimeout(this.#timer);
        this.#timer = undefined;
        for (const send of this.#sends.splice(0)) send();
    }

    close(): void {
        this.#isClosed = true;
        this.flush();
    }
}
