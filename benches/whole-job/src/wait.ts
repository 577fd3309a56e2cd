import { setTimeout } from "node:timers/promises";

const TIMEOUT_MS = 30_000;
const POLL_MS = 20;

/** Polls until `condition` holds. An error counts as false. */
export async function waitUntil(what: string, condition: () => Promise<boolean>): Promise<void> {
    const deadline = performance.now() + TIMEOUT_MS;
    let cause: unknown;
    while (performance.now() < deadline) {
        try {
            if (await condition()) return;
        } catch (error) {
            cause = error;
        }
        await setTimeout(POLL_MS);
    }
    throw new Error(`not within ${TIMEOUT_MS} ms: ${what}`, { cause });
}
