import { describe } from "./errors.js";

type Pem = string | Uint8Array;

export interface TlsOptions {
    /** A PEM file of the CAs to trust, which is read for each new connection. The default is Node.js's own list. */
    caFile?: string | undefined;
    /** The contents of such a file, if the CAs never change. */
    ca?: Pem | Pem[] | undefined;
    /** The name to expect in the certificate. The default is each node's host. */
    servername?: string | undefined;
}

export interface ClientOptions {
    /** The user to log in as. The default is the URL's. */
    username?: string | undefined;
    /** The default is the URL's. A function is called for each new connection, so that the password can be rotated. */
    password?: string | (() => string | Promise<string>) | undefined;
    /** Encrypts connections, as `rediss://` does. `false` allows a password in plain text, as `redis://` does. */
    tls?: boolean | TlsOptions | undefined;
    /** Refuses nodes that do not report this `lease_cluster_id`. The default is the cluster that the nodes agree on. */
    clusterId?: string | undefined;
    /** The holder's id in the store. Two clients must never share one. The default is `host:pid:random`. */
    owner?: string | undefined;
    /** How long one node may take to answer before the next is tried. The default is 2,000. */
    requestTimeoutMs?: number | undefined;
    /** How long an operation is retried, apart from waiting for a lease. The default is 5,000. */
    operationTimeoutMs?: number | undefined;
    /** How long `close` waits for work in `withLease`, whose lease is then left to expire. The default is 10,000. */
    closeTimeoutMs?: number | undefined;
    /** Each name that calls wait for needs a connection. Waits beyond this number poll. The default is 256. */
    maxWaitConnections?: number | undefined;
    /**
     * Receives the failures of renewals, waits and background releases, the leases that `close` leaves to expire, suspected
     * nested calls, and the ledger's warnings. The default is `process.emitWarning`.
     */
    onWarning?: ((warning: Error) => void) | undefined;
}

export interface LeaseOptions {
    /** How long the lease outlives a holder that has stopped. It is renewed after each third. The default is 10,000. */
    ttlMs?: number | undefined;
    /** How long to wait for the lease, even through outages. May be `Infinity`. The default is 0. */
    waitMs?: number | undefined;
    /**
     * Cancels the acquire, which then rejects with the signal's reason and leaves no lease behind. It has no effect once the
     * lease is acquired.
     */
    signal?: AbortSignal | undefined;
    /** Shares the lease with other shared holders, and excludes exclusive ones. */
    shared?: boolean | undefined;
    /** Makes the lease a semaphore with this many permits in total. */
    limit?: number | undefined;
    /** The number of the semaphore's permits to take. The default is 1. */
    permits?: number | undefined;
    /** After an earlier release, the store keeps the name until this time after the grant. It may exceed the TTL. */
    minHoldMs?: number | undefined;
    /**
     * The lease is lost this long after the grant, even during the work, and then expires at the store.
     *
     * It also limits the TTL to this time plus 1 s.
     */
    maxHoldMs?: number | undefined;
    /** Text that `fence` and the dashboard show with the lease, up to 4,096 bytes. */
    metadata?: string | undefined;
}

export interface StoreOptions {
    /** The `lease-store` program. The default is `$LEASE_STORE_BIN`, or else `lease-store` on the `PATH`. */
    bin?: string | undefined;
    /** More arguments for the server, such as `["--password-file", path]`. */
    args?: readonly string[] | undefined;
}

/** @internal A validated acquire. */
export interface LeaseRequest {
    readonly names: readonly string[];
    readonly ttlMs: number;
    readonly waitMs: number;
    readonly minHoldMs: number;
    readonly maxHoldMs: number;
    /** The options of `LEASE.LOCK` that select a shared lease or a semaphore. */
    readonly sharing: readonly (string | number)[];
    readonly metadata: string | undefined;
    /** Whether a wait fails once the store has been unavailable for `operationTimeoutMs`. */
    readonly endsAtOutage?: boolean;
}

const NAMES_MAX = 64;
const NAME_BYTES_MAX = 1024;
const METADATA_BYTES_MAX = 4096;
const PERMITS_MAX = 1e9;
const TIMEOUT_MS_MAX = 3_600_000;
/** The shortest TTL of which half remains after the safety margin. */
const TTL_MS_MIN = 21;
/** A TTL exceeds the maximum hold by at most this, so that even a frozen holder frees the name at about that time. */
const TTL_BEYOND_MAX_HOLD_MS = 1000;

/** @internal Throws for a bad value. `what` begins the message. */
export type Rule = (value: unknown, what: string) => void;

/** @internal */
export function type(...types: string[]): Rule {
    return (value, what) => {
        const actual = value === null ? "null" : typeof value;
        if (!types.includes(actual))
            throw new TypeError(`${what} must be of type ${types.join(" or ")}, not ${actual}`);
    };
}

/** @internal */
export function range(min: number, max: number, kind: "number" | "whole number" = "whole number"): Rule {
    return (value, what) => {
        type("number")(value, what);
        const number = value as number;
        if (!(number >= min && number <= max) || (kind === "whole number" && !Number.isInteger(number))) {
            const bounds = max >= Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
            throw new RangeError(`${what} must be a ${kind} ${bounds}, not ${number}`);
        }
    };
}

/** @internal */
export function text(minBytes: number, maxBytes: number): Rule {
    return (value, what) => {
        type("string")(value, what);
        const bytes = Buffer.byteLength(value as string);
        if (bytes < minBytes || bytes > maxBytes) {
            throw new RangeError(`${what} must have ${minBytes} to ${maxBytes} bytes, not ${bytes}`);
        }
        // UTF-8 has no encoding for it, so different names would become the same one.
        if (/\p{Surrogate}/u.test(value as string)) throw new RangeError(`${what} contains an unpaired surrogate`);
    };
}

const CLIENT_RULES: Record<keyof ClientOptions, Rule> = {
    username: type("string"),
    password: type("string", "function"),
    tls: (value, what) => {
        type("boolean", "object")(value, what);
        const { ca, caFile } = value as TlsOptions;
        if ([ca].flat().some((pem) => typeof pem === "string" && !pem.includes("-----BEGIN"))) {
            throw new TypeError(`${what}.ca must be the contents of a PEM file, not its name; use caFile`);
        }
        if (caFile === undefined) return;
        type("string")(caFile, `${what}.caFile`);
        if (ca !== undefined) throw new TypeError(`${what}.ca and caFile cannot be combined`);
    },
    clusterId: (value, what) => {
        type("string")(value, what);
        if (!/^[0-9a-f]{16}$/i.test(value as string)) throw new RangeError(`${what} must be 16 hexadecimal digits`);
    },
    owner: text(1, NAME_BYTES_MAX),
    requestTimeoutMs: range(1, TIMEOUT_MS_MAX),
    operationTimeoutMs: range(1, TIMEOUT_MS_MAX),
    closeTimeoutMs: range(0, TIMEOUT_MS_MAX),
    maxWaitConnections: range(1, Infinity),
    onWarning: type("function"),
};

/** @internal */
export const LEASE_RULES: Record<keyof LeaseOptions, Rule> = {
    ttlMs: range(TTL_MS_MIN, Number.MAX_SAFE_INTEGER),
    waitMs: range(0, Infinity, "number"),
    signal: (value, what) => {
        if (typeof (value as Partial<AbortSignal> | null)?.addEventListener !== "function") {
            throw new TypeError(`${what} must be an AbortSignal`);
        }
    },
    shared: type("boolean"),
    limit: range(1, PERMITS_MAX),
    permits: range(1, PERMITS_MAX),
    minHoldMs: range(0, Number.MAX_SAFE_INTEGER, "number"),
    maxHoldMs: range(1, Infinity, "number"),
    metadata: text(0, METADATA_BYTES_MAX),
};

const STORE_RULES: Record<keyof StoreOptions, Rule> = {
    bin: type("string"),
    args: (value, what) => {
        if (!Array.isArray(value)) throw new TypeError(`${what} must be an array of strings`);
    },
};

/** @internal */
export function checkOptions(options: unknown, rules: Record<string, Rule>, failure: string): void {
    type("object")(options, `${failure}: the options`);
    // A signal or a promise has no keys of its own, and would select every default.
    const kind = Object.prototype.toString.call(options).slice("[object ".length, -1);
    if (!["Object", "Module"].includes(kind)) {
        throw new TypeError(`${failure}: the options must be a plain object, not ${kind}`);
    }
    for (const [key, value] of Object.entries(options as object)) {
        const rule = Object.hasOwn(rules, key) ? rules[key] : undefined;
        if (!rule) throw new TypeError(`${failure}: unknown option ${key}; use ${Object.keys(rules).join(", ")}`);
        if (value !== undefined) rule(value, `${failure}: ${key}`);
    }
}

/** @internal */
export function checkClientOptions(options: ClientOptions): void {
    checkOptions(options, CLIENT_RULES, "cannot connect to lease-store");
}

/** @internal */
export function checkStoreOptions(options: StoreOptions): void {
    checkOptions(options, STORE_RULES, "cannot start lease-store");
}

/** @internal */
export function leaseRequest(nameOrNames: string | readonly string[], options: LeaseOptions): LeaseRequest {
    const names = typeof nameOrNames === "string" ? [nameOrNames] : [nameOrNames].flat();
    range(1, NAMES_MAX)(names.length, "cannot acquire leases: the number of names");
    for (const name of names) text(1, NAME_BYTES_MAX)(name, "cannot acquire a lease: its name");
    const failure = `cannot acquire ${describe(names)}`;
    if (new Set(names).size < names.length) throw new RangeError(`${failure}: a name is listed twice`);
    checkOptions(options, LEASE_RULES, failure);

    const { waitMs = 0, minHoldMs = 0, maxHoldMs = Infinity, shared, limit, permits, metadata } = options;
    if (minHoldMs > maxHoldMs) throw new RangeError(`${failure}: minHoldMs must not exceed maxHoldMs`);
    const ttlMs = Math.min(options.ttlMs ?? 10_000, Math.ceil(maxHoldMs) + TTL_BEYOND_MAX_HOLD_MS);
    let sharing: LeaseRequest["sharing"] = shared ? ["SHARED"] : [];
    if (limit !== undefined) {
        if (shared) throw new TypeError(`${failure}: shared and limit cannot be combined`);
        range(1, limit)(permits ?? 1, `${failure}: permits`);
        sharing = ["LIMIT", limit, "PERMITS", permits ?? 1];
    } else if (permits !== undefined) {
        throw new TypeError(`${failure}: permits requires limit`);
    }
    return { names, ttlMs, waitMs, minHoldMs, maxHoldMs, sharing, metadata };
}
