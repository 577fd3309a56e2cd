import { Acquire } from "./acquire.js";
import { ClientClosedError, describe, LeaseHeldError } from "./errors.js";
import type { Hold } from "./hold.js";
import { type Handle, type Lease, type MultiLease, OneName, SeveralNames } from "./lease.js";
import { type ClientOptions, type LeaseOptions, leaseRequest } from "./options.js";
import { Session } from "./session.js";
import { settingsOf } from "./settings.js";

type Names = string | readonly string[];
/** A `Lease` for one name, and a `MultiLease` for an array of names. */
type LeaseOf<N extends Names> = N extends string ? Lease : MultiLease;
type Work<N extends Names, T> = (lease: LeaseOf<N>) => T | Promise<T>;

/** A client of one lease-store cluster. Create one for the process, and close it at shutdown. */
export class FenceClient implements AsyncDisposable {
    /** The id under which the store lists this client's leases. */
    readonly owner: string;
    readonly #session: Session;
    /** For each acquire in progress, the function that aborts it at `close`. */
    readonly #acquiring = new Set<() => void>();
    #closing: Promise<void> | undefined;

    private constructor(session: Session) {
        this.#session = session;
        this.owner = session.settings.owner;
    }

    /**
     * Connects to the store, and rejects if no node answers.
     *
     * @param servers All nodes, as `HOST:PORT` or `redis[s]://[USER:PASSWORD@]HOST:PORT[/DB]`, in an array or separated
     * by commas.
     */
    static async connect(servers: string | readonly string[], options: ClientOptions = {}): Promise<FenceClient> {
        const session = new Session(settingsOf(servers, options));
        await session.cluster.connect();
        return new FenceClient(session);
    }

    /**
     * Acquires a lease, runs `work`, releases the lease, and returns the work's result.
     *
     * The work should stop when `lease.signal` aborts. If the lease is lost before the work returns, the call rejects
     * with a `LeaseLostError`, although the work may be complete. A failed release is only a warning.
     */
    withLease<N extends Names, T>(name: N, work: Work<N, T>): Promise<T>;
    withLease<N extends Names, T>(name: N, options: LeaseOptions | undefined, work: Work<N, T>): Promise<T>;
    async withLease<N extends Names, T>(name: N, second?: LeaseOptions | Work<N, T>, third?: Work<N, T>): Promise<T> {
        const [options = {}, work] = third === undefined ? [{}, second] : [second as LeaseOptions | undefined, third];
        if (typeof work !== "function") throw new TypeError("withLease needs a function as its last argument");
        const lease = await this.#acquire(name, options);
        return lease.run(() => work(lease));
    }

    /**
     * Acquires a lease on one name, or on all of several names at once. Leases are not reentrant.
     *
     * Rejects with a `LeaseHeldError` if another holder still has it after `waitMs`.
     */
    acquire<N extends Names>(name: N, options: LeaseOptions = {}): Promise<LeaseOf<N>> {
        return this.#acquire(name, options);
    }

    /** Like `acquire`, but returns `null` if another holder has the lease. */
    async tryAcquire<N extends Names>(name: N, options: LeaseOptions = {}): Promise<LeaseOf<N> | null> {
        try {
            return await this.acquire(name, options);
        } catch (error) {
            if (error instanceof LeaseHeldError) return null;
            throw error;
        }
    }

    /**
     * Cancels the acquires in progress, aborts the signals of the leases still held, releases them, and closes the
     * connections. It does not wait for work that is still running.
     */
    close(): Promise<void> {
        if (!this.#closing) {
            for (const abort of this.#acquiring) abort();
            // Assigned first, because the signals' listeners may call the client.
            this.#closing = Promise.resolve().then(() => this.#session.close());
        }
        return this.#closing;
    }

    [Symbol.asyncDispose](): Promise<void> {
        return this.close();
    }

    async #acquire<N extends Names>(name: N, options: LeaseOptions): Promise<Handle & LeaseOf<N>> {
        const request = leaseRequest(name, options);
        const closedError = () =>
            new ClientClosedError(`cannot acquire ${describe(request.names)}: the client is closed`);
        const { signal } = options;
        if (this.#closing) throw closedError();
        signal?.throwIfAborted();

        const controller = new AbortController();
        const onAbort = () => controller.abort(signal?.reason);
        const onClose = () => controller.abort(closedError());
        signal?.addEventListener("abort", onAbort);
        this.#acquiring.add(onClose);
        try {
            const session = this.#session;
            const holds = await session.track(new Acquire(session, request, controller.signal).run());
            const lease =
                typeof name === "string" ? new OneName(session, holds[0] as Hold) : new SeveralNames(session, holds);
            return lease as Handle as Handle & LeaseOf<N>;
        } finally {
            signal?.removeEventListener("abort", onAbort);
            this.#acquiring.delete(onClose);
        }
    }
}
