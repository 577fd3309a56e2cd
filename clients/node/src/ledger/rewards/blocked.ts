import { BlockedError } from "../errors.js";

/** How long a call is retried while another transaction holds its locks. */
export const BLOCKED_MS_MAX = 5000;
export const BLOCKED_PAUSE_MS = 10;

export function blockedError(action: string): BlockedError {
    const problem = `another transaction has blocked it for ${BLOCKED_MS_MAX} ms`;
    return new BlockedError(`cannot ${action}: ${problem}; nothing was stored, and the call can be repeated`);
}
