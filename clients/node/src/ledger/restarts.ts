import { BlockedError, TakeoverFailedError } from "./errors.js";
import { isStillLocked } from "./failures.js";
import { shortWaitMs, untilUnblocked } from "./rewards/blocked.js";
import { Gate } from "./rewards/gate.js";

/** One transaction. It waits `waitMs` for its first locks, and calls `onEntered` before it starts its work. */
type Attempt<T> = (waitMs: number, onEntered: () => void) => Promise<T>;

/** Begins a transaction again while another has its fence or its player. The waiters take turns on few connections. */
export class Restarts {
    readonly #retries = new Gate(2);

    constructor(private readonly blockedMsMax: number) {}

    async untilEntered<T>(attempt: Attempt<T>): Promise<T> {
        const schedule = { retries: this.#retries, blockedMsMax: this.blockedMsMax };
        const progress: { hasEntered?: true; refusal?: unknown } = {};
        try {
            const { result } = await untilUnblocked("begin a transaction", schedule, async (blockedMs, leaveGate) => {
                const onEntered = (): void => {
                    progress.hasEntered = true;
                    leaveGate();
                };
                try {
                    return { result: await attempt(shortWaitMs(blockedMs), onEntered) };
                } catch (error) {
                    if (progress.hasEntered || !isStillLocked(error)) throw error;
                    progress.refusal = error;
                    return undefined;
                }
            });
            return result;
        } catch (error) {
            const hasGivenUp = error instanceof BlockedError && !progress.hasEntered;
            throw hasGivenUp && progress.refusal instanceof TakeoverFailedError ? progress.refusal : error;
        }
    }
}
