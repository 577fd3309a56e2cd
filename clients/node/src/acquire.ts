import { randomUUID } from "node:crypto";

import { Attempts } from "./attempts.js";
import { now } from "./clock.js";
import { type Answer, CallError, type Command } from "./connection.js";
import { describe, FenceError, LeaseHeldError, LeaseLostError } from "./errors.js";
import { Hold } from "./hold.js";
import type { LeaseRequest } from "./options.js";
import type { Session } from "./session.js";
import type { WaitSlot } from "./wait-slots.js";

/** A long wait is repeated on a new connection, in the same place of the queue, because the old one may be dead. */
const ASK_AGAIN_MS = 30_000;
/** How often a wait that has no connection of its own asks whether the lease is free. */
const POLL_EVERY_MS = 500;
const WARN_AFTER_MS = 3000;
const WARN_EVERY_MS = 30_000;

type Tokens = [holder: number, fencing: number];
type Granted = ["granted", token: number, remainingMs: number, waitedMs: number, tokens?: Tokens[]];
type Held = ["held", token: number, remainingMs: number, owner: string, heldForMs: number, waiters: number];
type Ended = ["ended", token: number | null, reason: string];

/** One acquire. All its attempts carry one request id, and it leaves nothing in the store if it fails. */
export class Acquire {
    readonly #session: Session;
    readonly #request: LeaseRequest;
    readonly #signal: AbortSignal;
    readonly #what: string;
    readonly #waitUntil: number;
    readonly #attempts: Attempts;
    #requestId = randomUUID();
    #slot: WaitSlot | undefined;
    #warnAt: number | undefined;

    constructor(session: Session, request: LeaseRequest, signal: AbortSignal) {
        this.#session = session;
        this.#request = request;
        this.#signal = signal;
        this.#what = `acquire ${describe(request.names)}`;
        this.#waitUntil = now() + request.waitMs;
        this.#attempts = new Attempts(this.#what, session.settings.operationTimeoutMs, request.waitMs);
    }

    /** Returns a hold for each name. The watchdog is already renewing them. */
    async run(): Promise<Hold[]> {
        try {
            for (;;) {
                const { reply, sentAt } = await this.#ask();
                this.#signal.throwIfAborted();
                const outcome = reply as Granted | Held | Ended;
                if (outcome[0] === "held") throw this.#heldError(outcome);
                const result = outcome[0] === "granted" ? this.#hold(outcome, sentAt) : this.#endedError(outcome);
                if (!(result instanceof LeaseLostError)) return result;
                // The grant ended before it could be used. A wait goes on as a new request.
                this.#cancel();
                if (this.#waitLeftMs === 0 || outcome[1] === null) throw result;
            }
        } catch (error) {
            // An attempt without an answer may still arrive, even after its retry was refused as held.
            if (this.#attempts.mayHaveApplied || this.#signal.aborted) this.#cancel();
            throw error;
        } finally {
            if (this.#slot) this.#session.waitSlots.giveUp(this.#slot);
        }
    }

    get #waitLeftMs(): number {
        return Math.max(this.#waitUntil - now(), 0);
    }

    /** Returns the final answer to this request id. It first asks without blocking, which needs no connection of its own. */
    async #ask(): Promise<Answer> {
        let blocking = false;
        for (;;) {
            const askedAt = now();
            blocking &&= this.#waitLeftMs > 0;
            try {
                const answer = await this.#attempt(blocking);
                if (blocking || this.#waitLeftMs === 0 || (answer.reply as unknown[])[0] !== "held") return answer;
                this.#slot ??= this.#session.waitSlots.claim();
                await this.#slot.wait(Math.min(this.#waitLeftMs, POLL_EVERY_MS), this.#signal);
                blocking = this.#slot.isGranted;
            } catch (error) {
                if (!(error instanceof CallError)) throw error;
                if (blocking && error.mayHaveApplied && now() - askedAt > WARN_AFTER_MS) {
                    this.#attempts.resetBackoff();
                    this.#warnAt = undefined;
                }
                await this.#attempts.failed(error, this.#signal);
                this.#warn(error);
                // A full server still answers on the connections that are open.
                if (error.failure === "full") blocking = false;
            }
        }
    }

    #attempt(blocking: boolean): Promise<Answer> {
        const { cluster, settings } = this.#session;
        const waitMs = this.#waitLeftMs;
        const blockMs = waitMs > ASK_AGAIN_MS ? ASK_AGAIN_MS : waitMs + settings.requestTimeoutMs;
        const timeoutMs = blocking ? blockMs : this.#attempts.timeoutMs(settings.requestTimeoutMs);
        const command = () => this.#command(blocking ? this.#waitLeftMs : 0);
        return cluster.call(blocking ? "wait" : "request", { command, timeoutMs, signal: this.#signal });
    }

    #command(waitMs: number): Command {
        const { names, ttlMs, sharing, metadata } = this.#request;
        const { owner } = this.#session.settings;
        const options = [
            ...(waitMs > 0 ? ["WAIT", Math.min(Math.ceil(waitMs), Number.MAX_SAFE_INTEGER)] : []),
            ...(metadata ? ["META", metadata] : []),
        ];
        // Older servers know only LEASE.ACQUIRE.
        return names.length === 1 && sharing.length === 0
            ? ["LEASE.ACQUIRE", ...names, owner, ttlMs, "REQ", this.#requestId, ...options]
            : ["LEASE.LOCK", names.length, ...names, owner, ttlMs, this.#requestId, ...sharing, ...options];
    }

    #hold([, token, remainingMs, waitedMs, tokens]: Granted, sentAt: number): Hold[] | LeaseLostError {
        const holds = this.#request.names.map((name, index) => {
            const [holder, fencing] = tokens?.[index] ?? [token, token];
            return new Hold(name, holder, fencing, this.#request, { sentAt, waitedMs, remainingMs });
        });
        const late = holds.find((hold) => !hold.isHeld());
        if (late) return late.end as LeaseLostError;
        for (const hold of holds) this.#session.watchdog.watch(hold);
        return holds;
    }

    #heldError([, token, remaining, owner, heldForMs, waiters]: Held): LeaseHeldError {
        const { waitMs } = this.#request;
        const state =
            waitMs > 0 ? `still held by ${owner} after a wait of ${Math.round(waitMs)} ms` : `held by ${owner}`;
        const remainingMs = remaining < 0 ? Infinity : remaining;
        return new LeaseHeldError(`cannot ${this.#what}: ${state}`, { owner, token, remainingMs, heldForMs, waiters });
    }

    #endedError([, , reason]: Ended): LeaseLostError {
        const explanation = `the store ended the request before its reply arrived (${reason})`;
        return new LeaseLostError(this.#request.names[0] as string, reason, explanation);
    }

    /** Withdraws the current request id in the background, and draws a new one. */
    #cancel(): void {
        for (const name of this.#request.names) this.#session.inBackground(this.#session.cancel(name, this.#requestId));
        this.#requestId = randomUUID();
        this.#attempts.mayHaveApplied = false;
    }

    /** Says why a wait is not in the queue, once that has lasted longer than a failover. */
    #warn(error: CallError): void {
        this.#warnAt ??= now() + WARN_AFTER_MS;
        if (now() < this.#warnAt || this.#waitLeftMs === 0) return;
        this.#warnAt = now() + WARN_EVERY_MS;
        const message = `cannot ${this.#what} yet, retrying until the wait ends: ${error.message}`;
        this.#session.settings.warn(new FenceError(message));
    }
}
