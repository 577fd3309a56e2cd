/** A process can load several copies of the package, as when each route has its own bundle. They all share this key. */
const KIND = Symbol.for("fence-client.error");

function ownKind(prototype: object): unknown {
    return Object.getOwnPropertyDescriptor(prototype, KIND)?.value;
}

/** @internal Lets `instanceof` recognize these classes' errors in every copy. A minifier keeps the keys. */
export function shareAcrossCopies(classes: Record<string, { prototype: FenceError }>): void {
    for (const [value, { prototype }] of Object.entries(classes)) Object.defineProperty(prototype, KIND, { value });
}

/** The base class of the client's errors. Invalid arguments throw a `TypeError` or a `RangeError` instead. */
export class FenceError extends Error {
    override readonly name: string = "FenceError";
    /** Whether the same call can succeed later, without a change to the program, its setup or its data. */
    readonly retryable: boolean = false;

    /** @internal An application's subclass has no kind, and is matched as usual. */
    static override [Symbol.hasInstance](value: unknown): boolean {
        if (typeof value !== "object" || value === null) return false;
        const kind = ownKind(this.prototype);
        for (let level = Reflect.getPrototypeOf(value); level; level = Reflect.getPrototypeOf(level)) {
            if (level === this.prototype || (kind !== undefined && ownKind(level) === kind)) return true;
        }
        return false;
    }
}

/** The holder of a lease, as the store reported it. */
export interface Holder {
    /** The holder's id, or a summary such as `shared (3 holders)`. */
    readonly owner: string;
    readonly token: number;
    /** The time until the lease expires unless it is renewed. `Infinity` for a key without expiry. */
    readonly remainingMs: number;
    readonly heldForMs: number;
    /** The number of requests that wait for the lease. */
    readonly waiters: number;
}

/** Another holder still had the lease when the wait ended. */
export class LeaseHeldError extends FenceError {
    override readonly name = "LeaseHeldError";
    override readonly retryable: boolean = true;

    constructor(
        message: string,
        readonly holder: Holder,
    ) {
        super(message);
    }
}

/** The lease is no longer held, and the work that it protects must stop. */
export class LeaseLostError extends FenceError {
    override readonly name = "LeaseLostError";
    override readonly retryable: boolean = true;

    constructor(
        readonly leaseName: string,
        /**
         * `deadline` if the store's confirmation did not arrive in time, `max-hold`, `closed`, or the store's end reason,
         * such as `released`, `expired` or `forced:<text>`.
         */
        readonly reason: string,
        explanation = `the store ended it (${reason})`,
    ) {
        super(`${describe([leaseName])} is lost: ${explanation}`);
    }
}

/** No node could serve the request. It was not applied. */
export class StoreUnavailableError extends FenceError {
    override readonly name = "StoreUnavailableError";
    override readonly retryable: boolean = true;
}

/**
 * The request got no answer and may have been applied. After an acquire, the client cancels it in the background.
 *
 * From the ledger, it means that a call or a `COMMIT` got no reply in time, that the standby did not confirm it, or that its
 * session ended and no other connection confirmed the rollback. It may have succeeded, so repeat it.
 */
export class OutcomeUnknownError extends FenceError {
    override readonly name = "OutcomeUnknownError";
    override readonly retryable: boolean = true;
}

const PASSING_REFUSALS = ["HOLDOFF", "LIMIT"];

/** The request was refused, and was not applied. */
export class RequestRefusedError extends FenceError {
    override readonly name = "RequestRefusedError";
    override readonly retryable: boolean;

    constructor(
        message: string,
        /** The store's error code, such as `WRONGPASS` or `LIMIT`, or `NOTLS` if the client withheld its password. */
        readonly code: string,
    ) {
        super(message);
        this.retryable = PASSING_REFUSALS.includes(code);
    }
}

/** The client or the ledger was closed before or during the call. Another one can retry it. */
export class ClientClosedError extends FenceError {
    override readonly name = "ClientClosedError";
    override readonly retryable: boolean = true;
}

shareAcrossCopies({
    FenceError,
    LeaseHeldError,
    LeaseLostError,
    StoreUnavailableError,
    OutcomeUnknownError,
    RequestRefusedError,
    ClientClosedError,
});

/** @internal Names leases in a message. */
export function describe(names: readonly string[]): string {
    return `${names.length === 1 ? "lease" : "leases"} ${names.map((name) => JSON.stringify(name)).join(", ")}`;
}
