import { describe, LeaseLostError } from "../errors.js";
import { now } from "../runtime/clock.js";
import type { Hold } from "./hold.js";
import type { Scope, Session } from "./session.js";

/** A lease's name and fencing token. Send both with every read and write, so that the resource can refuse an earlier holder. */
export interface Fence {
    readonly name: string;
    /** Below 2^53, and higher than the token of every earlier holder. Co-holders have the same one. */
    readonly token: number;
}

/** What `Lease` and `MultiLease` have in common. The client renews the lease until it is released or lost. */
export interface LeaseHandle extends AsyncDisposable {
    /** Aborts with a `LeaseLostError` when the lease is lost or the client begins to close, but not at a release. */
    readonly signal: AbortSignal;
    /**
     * Whether the lease is still held. It can end right after this check; only fencing stops a late write.
     *
     * Like `check`, it reads the clock, so it is correct even right after the event loop was blocked.
     */
    readonly isValid: boolean;
    /** How long the lease is certain to last without another renewal, or 0 once it has ended. */
    readonly remainingMs: number;
    /** Throws a `LeaseLostError` unless the lease is still held. */
    check(): void;
    /**
     * Stops renewal for good and releases the lease. Calling it again is safe and never ends a later grant.
     *
     * Rejects with a `LeaseLostError` if the lease was lost first. After any other error, the lease expires with its TTL.
     */
    release(): Promise<void>;
    /** Like `release`, but never rejects. A failure other than a loss goes to `onWarning`. */
    [Symbol.asyncDispose](): Promise<void>;
}

/** A lease on one name. */
export interface Lease extends LeaseHandle, Fence {}

/** Leases that were granted together. It is lost as soon as one of them is, and renews the others until its release. */
export interface MultiLease extends LeaseHandle {
    /** Sorted by name, which is the order in which a transaction should check them. */
    readonly fences: readonly Fence[];
    /** The fencing token of one of the names. */
    tokenOf(name: string): number;
}

/** @internal What a scoped call does with the result of work whose lease was lost. */
export type AfterLoss = "reject" | "return";

/** @internal */
export abstract class Handle implements LeaseHandle {
    readonly #session: Session;
    readonly #holds: readonly Hold[];
    #loss: LeaseLostError | undefined;
    /** The signal's reason. While the client closes, it is set without a loss. */
    #abortReason: LeaseLostError | undefined;
    #controller: AbortController | undefined;
    #releasing: Promise<void> | undefined;

    constructor(session: Session, holds: readonly Hold[]) {
        this.#session = session;
        this.#holds = holds;
        for (const hold of holds) {
            hold.isHandedOver = true;
            hold.onLost = (error) => this.#lost(error);
            if (hold.end instanceof LeaseLostError) this.#lost(hold.end);
        }
    }

    get signal(): AbortSignal {
        if (!this.#controller) {
            this.#controller = new AbortController();
            beforeEachRead(this.#controller.signal, () => this.isValid);
            if (this.#abortReason) this.#controller.abort(this.#abortReason);
        }
        return this.#controller.signal;
    }

    get isValid(): boolean {
        return this.#holds.every((hold) => hold.isHeld());
    }

    get remainingMs(): number {
        const validUntil = Math.min(...this.#holds.map((hold) => hold.validUntil));
        return this.isValid ? Math.max(Math.floor(validUntil - now()), 0) : 0;
    }

    check(): void {
        const ended = this.#holds.find((hold) => !hold.isHeld());
        if (ended) throw this.#loss ?? new LeaseLostError(ended.name, "released", "it was released by its holder");
    }

    release(): Promise<void> {
        this.#releasing ??= this.#release().catch((error: unknown) => {
            if (!(error instanceof LeaseLostError)) this.#releasing = undefined;
            throw error;
        });
        return this.#releasing;
    }

    async [Symbol.asyncDispose](): Promise<void> {
        await this.release().catch((error: unknown) => {
            if (!(error instanceof LeaseLostError)) this.#session.settings.warn(error as Error);
        });
    }

    /** Makes `close` wait, and keep the lease, until the returned function releases it. */
    beginScope(): () => Promise<void> {
        const { scopes } = this.#session;
        const scope: Scope = { holds: this.#holds, askToStop: () => this.#askToStop() };
        const link = scopes.add(scope);
        for (const hold of this.#holds) hold.isScoped = true;
        return () => {
            // `close` removes the scopes that it has stopped waiting for.
            if (!scopes.has(link)) return Promise.resolve();
            scopes.remove(link);
            return this[Symbol.asyncDispose]();
        };
    }

    /** Runs `work` and then releases the lease. See `FenceClient.withLease`. */
    async run<T>(work: () => T | Promise<T>, afterLoss: AfterLoss): Promise<T> {
        const endScope = this.beginScope();
        let result: T;
        let finishedInTime: boolean;
        try {
            this.check();
            result = await work();
            finishedInTime = this.isValid;
        } catch (error) {
            // Node.js's own functions wrap the signal's reason in an AbortError.
            const isAbort = this.#abortReason && (error as Error | undefined)?.cause === this.#abortReason;
            throw isAbort && (error as Error).name === "AbortError" ? (error as Error).cause : error;
        } finally {
            await endScope();
        }
        if (afterLoss === "return") return result;
        // A lease that expired during a slow release had still covered the work. A forced one may not have.
        if (this.#loss && !(finishedInTime && this.#loss.reason === "expired")) throw this.#loss;
        // Work that has read the signal may have returned early because of it.
        if (this.#controller && this.#abortReason?.reason === "closed") throw this.#abortReason;
        return result;
    }

    async #release(): Promise<void> {
        const results = await Promise.allSettled(this.#holds.map((hold) => this.#releaseOne(hold)));
        if (this.#loss) throw this.#loss;
        for (const result of results) {
            if (result.status === "rejected") throw result.reason;
        }
    }

    async #releaseOne(hold: Hold): Promise<void> {
        if (hold.isHeld()) hold.end = "released";
        this.#session.watchdog.holds.delete(hold);
        if (hold.end === "released") {
            const reason = await this.#session.release(hold);
            // The reason is `released` too if an earlier attempt succeeded and its reply was lost.
            if (reason !== "released") this.#lost(new LeaseLostError(hold.name, reason));
        } else if (hold.end?.reason === "deadline" || hold.end?.reason === "max-hold") {
            // The store may still have it.
            this.#session.inBackground(this.#session.release(hold));
        }
    }

    #lost(error: LeaseLostError): void {
        this.#loss ??= error;
        this.#abort(error);
    }

    #askToStop(): void {
        const { name, end } = this.#holds[0] as Hold;
        if (end === undefined) this.#abort(new LeaseLostError(name, "closed", "the client was closed"));
    }

    #abort(reason: LeaseLostError): void {
        this.#abortReason ??= reason;
        this.#controller?.abort(this.#abortReason);
    }
}

/** Makes the signal read the clock, so that it is correct right after the event loop was blocked. */
function beforeEachRead(signal: AbortSignal, refresh: () => unknown): void {
    for (const key of ["aborted", "reason", "throwIfAborted"] as const) {
        const get = (): unknown => {
            refresh();
            return Reflect.get(Object.getPrototypeOf(signal) as object, key, signal);
        };
        Object.defineProperty(signal, key, { get, configurable: true });
    }
}

/** @internal */
export class OneName extends Handle implements Lease {
    readonly name: string;
    readonly token: number;

    constructor(session: Session, hold: Hold) {
        super(session, [hold]);
        this.name = hold.name;
        this.token = hold.fencingToken;
    }
}

/** @internal */
export class SeveralNames extends Handle implements MultiLease {
    readonly fences: readonly Fence[];

    constructor(session: Session, holds: readonly Hold[]) {
        super(session, holds);
        const fences = holds.map(({ name, fencingToken }) => ({ name, token: fencingToken }));
        this.fences = fences.sort((a, b) => Buffer.compare(Buffer.from(a.name), Buffer.from(b.name)));
    }

    tokenOf(name: string): number {
        const fence = this.fences.find((each) => each.name === name);
        if (!fence) throw new RangeError(`${describe([name])} was not requested`);
        return fence.token;
    }
}
