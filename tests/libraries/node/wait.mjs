import { setTimeout as sleep } from "node:timers/promises";

/**
 * Polls until `condition` gives a truthy value, and returns it. Throws after 30 s.
 *
 * @template T
 * @param {string} what
 * @param {() => T | Promise<T>} condition
 * @param {{ retryErrors?: boolean }} [options] with `retryErrors`, an error counts as "not yet"
 * @returns {Promise<T>}
 */
export async function waitUntil(what, condition, { retryErrors = false } = {}) {
  const deadline = performance.now() + 30_000;
  let cause;
  while (performance.now() < deadline) {
    try {
      const found = await condition();
      if (found) return found;
    } catch (error) {
      if (!retryErrors) throw error;
      cause = error;
    }
    await sleep(20);
  }
  throw new Error(`not within 30 s: ${what}`, { cause });
}
