// Decides where a call on a ledger runs. It joins a transaction only if that transaction's work is known to await it.
// Any other call runs by itself, so that its result is true whatever becomes of the transaction.

import type { FenceClient } from "../client.js";
import { now } from "../clock.js";
import { describe, OutcomeUnknownError } from "../errors.js";
import { sleep } from "../timers.js";
import type { Driver } from "./drivers/driver.js";
import { BlockedError, LedgerError, USE_TX } from "./errors.js";
import { PoolShare } from "./pool-share.js";
import { BLOCKED_MS_MAX } from "./rewards/blocked.js";
import type { Target } from "./rewards/calls.js";
import { type PoolTargets, transactionTarget } from "./rewards/targets.js";
import { RunningWork } from "./running-work.js";
import type { Schema } from "./schema.js";
import type { Statements } from "./statements.js";
import type { Telemetry } from "./telemetry.js";

const RECHECK_MS = 20;
const JOINED =
    "a reward call on the ledger has joined the transaction that awaits it, which is deprecated; " +
    "make it on tx, because it commits by itself once a queue or a callback comes between them";
const NESTED_PLAYER = "playerTransaction cannot run inside a ledger transaction; call tx.lockPlayer there";
const SHARED =
    "has joined a ledger transaction whose work is no longer alone in awaiting it; " +
    `it is stored only if that transaction commits, and is safe to repeat. ${USE_TX}`;
const SCHEMA_SEARCH = "the search for the schema";
/** These store nothing in the transaction that they join. */
const READS = new Set(["get", "attempts", "openPayments", "unresolvedPayments", "finishAbandoned", SCHEMA_SEARCH]);

interface Call<T> {
    readonly name: string;
    /** The lease that it takes if it runs by itself. */
    readonly lease?: string | undefined;
    readonly waitMs?: number | undefined;
    alone(): Promise<T>;
    /** Returns nothing if it cannot use this work's transaction. */
    inside(work: RunningWork): Promise<T> | undefined;
}

interface Settings {
    /** Whether the application has declared that its pool is the same for every caller. */
    readonly trustsPool: boolean;
    readonly waitMs: number;
}

export class Dispatcher {
    #hasWarned = false;

    constructor(
        private readonly client: FenceClient | null,
        private readonly driver: Driver,
        private readonly schema: Schema,
        private readonly pool: PoolTargets,
        private readonly telemetry: Telemetry,
        private readonly settings: Settings,
    ) {}

    /** For a call that `tx` does not offer. */
    run<T>(name: string, call: (target: Target) => Promise<T>): Promise<T> {
        return this.#route({
            name,
            alone: () => call(this.pool.forCall()),
            inside: (work) => (this.#canJoin(work) ? this.#targetIn(work).then(call) : undefined),
        });
    }

    reward<T>(name: string, call: (target: Target) => Promise<T>, lease?: string): Promise<T> {
        return this.#route({
            name,
            lease,
            alone: () => call(this.pool.forCall()),
            inside: (work) => {
                if (!this.#canJoin(work)) return undefined;
                if (!this.#hasWarned) this.telemetry.warn(new LedgerError(JOINED));
                this.#hasWarned = true;
                return this.#targetIn(work).then(call);
            },
        });
    }

    playerTransaction<T>(lease: string | undefined, waitMs: number | undefined, alone: () => Promise<T>): Promise<T> {
        const inside = (): Promise<T> => Promise.reject(new TypeError(NESTED_PLAYER));
        return this.#route({ name: "playerTransaction", lease, waitMs, alone, inside });
    }

    async schemaName(): Promise<string> {
        const { schema } = await this.#route({
            name: SCHEMA_SEARCH,
            alone: async () => this.schema.statements(),
            inside: (work) => this.#statementsIn(work),
        });
        return schema;
    }

    #route<T>(call: Call<T>): Promise<T> {
        if (!RunningWork.existsAnywhere()) return call.alone();
        const around = RunningWork.inContext();
        const onPool = RunningWork.onPoolOf(this.driver);
        const holder = around.find((work) => work.holds(this.client, call.lease));
        const nearest = onPool ?? holder;
        if (nearest) return nearest.whenUsed(() => this.#joinOrWait(call, onPool, holder));
        PoolShare.of(this.driver)?.noteCall();
        return call.alone();
    }

    /**
     * A call that needs what a transaction in its context holds may be that transaction's own, behind a queue, or another
     * request's. Only time tells them apart, so it waits unsent, and is then refused.
     *
     * @param onPool The work that the call could join.
     * @param holder The work that has the call's lease.
     */
    async #joinOrWait<T>(call: Call<T>, onPool: RunningWork | undefined, holder: RunningWork | undefined): Promise<T> {
        const began = now();
        const share = PoolShare.of(this.driver);
        for (;;) {
            share?.noteCall();
            const joined = (await onPool?.awaitsCaller()) && this.#join(call, onPool);
            if (joined) return joined;

            const waitedMs = now() - began;
            if (holder?.holds(this.client, call.lease)) {
                const problem = `${call.name} needs ${describe([String(call.lease)])}, which a ledger transaction holds`;
                if (holder !== onPool || !this.#canJoin(holder)) await refuseIfAwaited(holder, problem);
                if (waitedMs >= Math.min(call.waitMs ?? this.settings.waitMs, BLOCKED_MS_MAX)) throw refusal(problem);
            } else if (onPool?.isRunning && share?.isFull()) {
                if (waitedMs >= BLOCKED_MS_MAX)
                    throw refusal(`${call.name} needs a connection, and ledger transactions hold all of them`);
            } else {
                return this.#aloneUnlessBlocked(call, onPool);
            }
            await sleep(RECHECK_MS);
        }
    }

    /** The work may have locked the call's rows, and reached its `await` only after the call had started. */
    async #aloneUnlessBlocked<T>(call: Call<T>, onPool: RunningWork | undefined): Promise<T> {
        try {
            return await call.alone();
        } catch (error) {
            const joined = error instanceof BlockedError && (await onPool?.awaitsCaller()) && this.#join(call, onPool);
            if (joined) return joined;
            throw error;
        }
    }

    #join<T>(call: Call<T>, work: RunningWork | undefined): Promise<T> | undefined {
        if (!work?.isRunning) return undefined;
        const sent = call.inside(work);
        return sent && this.#finishJoined(call, work, sent);
    }

    /**
     * Until the commit, a result is true only for the work. Meanwhile another request may have taken the call's
     * promise, or the work may have stopped waiting, as after a race. Only time tells them apart.
     */
    async #finishJoined<T>(call: Call<T>, work: RunningWork, sent: Promise<T>): Promise<T> {
        work.include(sent);
        const result = await sent;
        const began = now();
        while (work.isRunning) {
            if (await work.awaitsCaller()) return result;
            if (READS.has(call.name)) return this.#joinOrWait(call, work, undefined);
            if (now() - began >= BLOCKED_MS_MAX) throw new OutcomeUnknownError(`${call.name} ${SHARED}`);
            await sleep(RECHECK_MS);
        }
        await work.committed();
        return result;
    }

    /** A pool's wrapper may choose another connection for this call, such as another tenant's. */
    #canJoin(work: RunningWork): boolean {
        const route = this.driver.source?.().route;
        return route ? route === work.source?.route : this.settings.trustsPool;
    }

    async #statementsIn({ scope }: RunningWork): Promise<Statements> {
        return this.schema.statements((statement, values) => scope.execute(statement, values));
    }

    async #targetIn(work: RunningWork): Promise<Target> {
        const { scope } = work;
        const statements = await this.#statementsIn(work);
        // The transaction's token means nothing to a ledger in another schema.
        const fence = statements.schema === scope.statements.schema ? scope.fences[0] : undefined;
        return transactionTarget({ call: (routine, values) => scope.call(routine, values, statements) }, fence);
    }
}

function refusal(problem: string): BlockedError {
    return new BlockedError(`${problem}; nothing was stored, and the call can be repeated. ${USE_TX}`);
}

async function refuseIfAwaited(holder: RunningWork, problem: string): Promise<void> {
    if (await holder.awaitsCaller())
        throw new TypeError(`${problem}, and cannot join it; call it on tx, or after the transaction`);
}
