// Sends each grant or spend by itself, in its caller's async context, which may select a transaction or a tenant.
//
// A caller in a transaction holds a connection that other callers may need, so no call may wait for another without limit.
// One player's concurrent calls therefore share a lease, and a lease is held only briefly. The fence refuses a statement
// that arrives after a newer holder's, and it is then sent again.

import type { ScopedLease } from "../../client.js";
import { now, startTimeout } from "../../clock.js";
import { LeaseHeldError } from "../../errors.js";
import type { Lease } from "../../lease.js";
import { StaleTokenError } from "../errors.js";
import type { Sql } from "../statements.js";
import type { Trace } from "../telemetry.js";
import { failureInTransaction, untilUnblocked } from "./blocked.js";
import { playerLease, type WriteRequest } from "./encoding.js";
import { Gate } from "./gate.js";
import type { PlayerLeases } from "./player-leases.js";
import type { GrantResult } from "./types.js";
import { sendAlone } from "./writes.js";

const ADMITTED_MAX = 64;
const HOLD_MS_MAX = 1000;

/** One acquisition of a player's lease. */
class Turn {
    readonly lease: Promise<Lease | undefined>;
    /** Resolves if another holder has the lease. */
    readonly contended: Promise<void>;
    calls = 0;
    hasEnded = false;
    #scoped: ScopedLease | undefined;
    #stopTimeout: (() => void) | undefined;

    constructor(
        leases: PlayerLeases | undefined,
        player: string,
        waitMs: number,
        private readonly onEnd: () => void,
    ) {
        let onContended!: () => void;
        this.contended = new Promise((resolve) => (onContended = resolve));
        const acquired = leases?.acquire(playerLease(player), () => {
            onContended();
            return waitMs;
        });
        this.lease = this.#hold(acquired);
    }

    end(): void {
        if (this.hasEnded) return;
        this.hasEnded = true;
        this.#stopTimeout?.();
        this.onEnd();
        void this.#scoped?.end();
    }

    async #hold(acquired: Promise<ScopedLease | undefined> | undefined): Promise<Lease | undefined> {
        try {
            this.#scoped = await acquired;
        } catch (error) {
            this.end();
            throw error;
        }
        this.#stopTimeout = startTimeout(HOLD_MS_MAX, () => this.end());
        return this.#scoped?.lease;
    }
}

export class LoneWriter {
    readonly #admission = new Gate(ADMITTED_MAX);
    readonly #turns = new Map<string, Turn>();

    constructor(
        private readonly leases: PlayerLeases | undefined,
        private readonly retries: Gate,
        private readonly waitMs: number,
    ) {}

    write(sql: Sql, request: WriteRequest, trace: Trace): Promise<GrantResult> {
        const gates = { first: this.#admission, retries: this.retries };
        return untilUnblocked(request.action, gates, async (blockedMs, leaveGate) => {
            const waitUntil = now() + this.waitMs;
            for (;;) {
                const turn = this.#turnOf(request.player, Math.max(waitUntil - now(), 0));
                void turn.contended.then(leaveGate);
                turn.calls++;
                let fence: Lease | undefined;
                try {
                    fence = await turn.lease;
                    return await sendAlone(sql, { request, fence, trace }, blockedMs);
                } catch (error) {
                    const wasLate = error instanceof StaleTokenError && (turn.hasEnded || fence?.isValid === false);
                    const mayWait = error instanceof LeaseHeldError && now() < waitUntil;
                    if (!wasLate && !mayWait) throw failureInTransaction(request.action, error);
                    turn.end();
                } finally {
                    if (--turn.calls === 0) turn.end();
                }
            }
        });
    }

    #turnOf(player: string, waitMs: number): Turn {
        const turn = this.#turns.get(player) ?? new Turn(this.leases, player, waitMs, () => this.#turns.delete(player));
        this.#turns.set(player, turn);
        return turn;
    }
}
