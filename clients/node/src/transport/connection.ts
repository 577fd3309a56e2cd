import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";

import { now, startRunningTimeout, startTimeout } from "../runtime/clock.js";
import { Queue } from "../runtime/queue.js";
import type { Endpoint, Settings } from "../settings.js";
import { DialConnector, type Dialer, isLoopback } from "./dialer.js";
import { Redis } from "./redis.js";
import { type Identity, identityOf } from "./survey.js";
import { WriteBatches } from "./write-batches.js";

export type Command = readonly [name: string, ...args: (string | number)[]];

/** Rejects if a node with this identity must not be used. */
export type Admit = (node: Identity) => Promise<void>;

/** The part of an `AbortSignal` that a call uses. */
export interface CallSignal {
    readonly reason: unknown;
    throwIfAborted(): void;
    addEventListener(type: "abort", listener: () => void): void;
    removeEventListener(type: "abort", listener: () => void): void;
}

export interface Call {
    /** Builds the command at the moment it is sent, or the error with which the call fails instead. */
    readonly command: () => Command | CallError;
    readonly timeoutMs: number;
    readonly signal?: CallSignal | undefined;
    /** Whether the store may hold back the reply, so that a timeout says nothing about the node. */
    readonly blocks?: boolean;
    /** Whether the connection takes no more calls if this one is aborted in flight. */
    readonly retiresOnAbort?: boolean;
}

export interface Answer {
    readonly reply: unknown;
    /** When the request was sent. Deadlines count from here. */
    readonly sentAt: number;
}

/**
 * - `unreachable`: no connection could be made, or no reply came in time.
 * - `unserved`: the connection broke, or the node has no leader.
 * - `full`: the node is at its connection limit.
 * - `busy`: the store refuses the request for now.
 * - `refused`: retrying cannot help.
 */
type Failure = "unreachable" | "unserved" | "full" | "busy" | "refused";

const FAILURE_OF_CODE: Partial<Record<string, Failure>> = {
    CLUSTERDOWN: "unserved",
    UNKNOWN: "unserved",
    HOLDOFF: "busy",
    LIMIT: "busy",
};
const FULL = "ERR max number of clients reached";
const NOT_RESP = /^(Protocol error|Unknown RESP type)/;
/** TCP keepalive stops a NAT from forgetting an idle or blocked connection, and closes one that it has forgotten. */
const KEEP_ALIVE_MS = 5000;

/** The failure of one attempt at one node. */
export class CallError extends Error {
    constructor(
        message: string,
        readonly failure: Failure,
        readonly mayHaveApplied = false,
        /** The store's error code, if it replied. */
        readonly code?: string,
    ) {
        super(message);
    }
}

/** The node has the wrong certificate, protocol or cluster id. Only another node can help. */
export class WrongServerError extends CallError {
    constructor(message: string) {
        super(message, "unreachable");
    }
}

/** One connection to one node. It never reconnects, retries or queues a command. */
export class Connection {
    /** The node's cluster, once it has reported one. */
    identity: Identity | undefined;
    /** When the last successful reply arrived. */
    heardAt = -Infinity;
    /** Whether the connection may have been dropped silently. The next reply clears it. */
    isSuspect = false;
    /** Called when a request that was sent at `since` is the first on this connection to time out. */
    onSilence: ((since: number) => void) | undefined;
    readonly #address: string;
    readonly #dialer: Dialer;
    #socket: Socket | undefined;
    #batches: WriteBatches | undefined;
    readonly #redis: Redis;
    readonly #opened: Promise<void>;
    /** For each call in progress, the function that fails it. */
    readonly #calls = new Queue<(error: unknown) => void>();
    /** A retired connection takes no new calls, and closes after its last one. */
    #state: "opening" | "open" | "retired" = "opening";
    #socketError: Error | undefined;
    readonly #stopOpenTimeout: () => void;

    constructor({ dialer, address }: Endpoint, settings: Settings, admit: Admit) {
        this.#address = address;
        this.#dialer = dialer;
        const connector = { Connector: DialConnector, dial: () => (this.#socket = dialer.dial(settings.tls?.())) };
        this.#redis = new Redis({
            ...connector,
            // This only makes the driver wait for the handshake.
            tls: settings.tls && {},
            keepAlive: KEEP_ALIVE_MS,
            protocol: 2,
            lazyConnect: true,
            retryStrategy: null,
            enableOfflineQueue: false,
            autoResendUnfulfilledCommands: false,
            enableReadyCheck: false,
            disableClientInfo: true,
            maintNotifications: "disabled",
            connectTimeout: 0,
        });
        this.#redis.on("error", (error: Error) => (this.#socketError ??= error));
        this.#redis.on("end", () => (this.#state = "retired"));
        const { requestTimeoutMs } = settings;
        this.#stopOpenTimeout = startRunningTimeout(requestTimeoutMs, () => {
            this.#leaveAddress();
            this.close(timedOut(requestTimeoutMs));
        });
        this.#opened = this.#open(settings, admit).finally(this.#stopOpenTimeout);
        this.#opened.catch(() => this.retire());
    }

    get isOpen(): boolean {
        return this.#state === "open";
    }

    get isRetired(): boolean {
        return this.#state === "retired";
    }

    /** Sends one command. Rejects with a `CallError`, or with the reason of the call's signal. */
    call({ command, timeoutMs, signal, blocks, retiresOnAbort }: Call): Promise<Answer> {
        return new Promise((resolve, reject) => {
            signal?.throwIfAborted();
            let sentAt: number | undefined;
            let stopTimeout: (() => void) | undefined;
            const finish = () => {
                stopTimeout?.();
                signal?.removeEventListener("abort", abort);
                this.#calls.remove(link);
                if (this.isRetired) this.retire();
            };
            const fail = (cause: unknown) => {
                if (!this.#calls.has(link)) return;
                const error = this.#callError(cause, sentAt !== undefined);
                // A new connection authenticates again, perhaps with a newer password.
                if (error.code === "NOAUTH") this.#state = "retired";
                const isEndOfWait = blocks && sentAt !== undefined && error.code === undefined;
                if (error.failure !== "busy" && error.failure !== "refused" && !isEndOfWait) this.#leaveAddress();
                reject(error);
                finish();
            };
            const abort = () => {
                // Replies come in order, so the abandoned request would delay the next one.
                if (sentAt !== undefined && retiresOnAbort) this.#state = "retired";
                const reason = signal?.reason as Error;
                reject(reason);
                finish();
            };
            const send = () => {
                if (!this.#calls.has(link)) return;
                stopTimeout ??= startTimeout(timeoutMs, expire);
                const built = command();
                if (built instanceof CallError) {
                    fail(built);
                    return;
                }
                const [name, ...args] = built;
                const at = (sentAt = now());
                this.#redis.call(name, args).then((reply) => {
                    this.heardAt = now();
                    this.isSuspect = false;
                    resolve({ reply, sentAt: at });
                    finish();
                }, fail);
            };
            const expire = () => {
                if (sentAt !== undefined && this.isOpen) {
                    this.#state = "retired";
                    this.onSilence?.(sentAt);
                }
                fail(new CallError(`${this.#address}: ${timedOut(timeoutMs)}`, "unreachable", sentAt !== undefined));
            };
            const link = this.#calls.add(fail);
            signal?.addEventListener("abort", abort);
            if (this.isOpen) {
                this.#write(send);
            } else {
                stopTimeout = startRunningTimeout(timeoutMs, expire);
                this.#opened.then(() => this.#write(send), fail);
            }
        });
    }

    /** Closes the socket, and fails the calls in progress with `reason`. */
    close(reason = "the connection was closed"): void {
        this.#socketError ??= new Error(reason);
        for (const fail of this.#calls.values()) fail(this.#socketError);
        this.retire();
    }

    retire(): void {
        this.#state = "retired";
        if (this.#calls.size > 0) return;
        this.#stopOpenTimeout();
        if (this.#redis.status !== "end") this.#redis.disconnect();
    }

    #write(send: () => void): void {
        this.#batches ??= new WriteBatches(this.#socket as Socket);
        this.#batches.add(send);
    }

    /** Makes the next call use another of the host's addresses, if it has one. */
    #leaveAddress(): void {
        if (!this.#socket || !this.#dialer.hasSeveralAddresses) return;
        this.#dialer.failed(this.#socket);
        this.#state = "retired";
    }

    async #open(settings: Settings, admit: Admit): Promise<void> {
        const { username, password, database, tls, allowsPlainText } = settings;
        await this.#redis.connect();
        const peer = this.#socket?.remoteAddress;
        if (peer === undefined) throw new Error("the connection was closed");
        const secret = typeof password === "function" ? await password() : password;
        if (secret && !tls && !allowsPlainText) {
            if (!isLoopback(peer)) throw plainTextError(this.#address);
            // Another server's refusal would otherwise show only at a failover.
            const isRemote = await Promise.all(settings.endpoints.map(({ dialer }) => dialer.isRemote()));
            const remote = settings.endpoints.find((_, index) => isRemote[index]);
            if (remote) throw plainTextError(remote.address);
        }
        const handshake: Command[] = [];
        if (secret || username) handshake.push(["AUTH", username || "default", secret ?? ""]);
        if (database !== 0) handshake.push(["SELECT", database]);
        // A missing password or a full server is reported here, before any request can have been applied.
        handshake.push(["PING"]);
        const greeted = Promise.all(handshake.map(([name, ...args]) => this.#redis.call(name, args)));
        const info = this.#redis.call("INFO", ["cluster"]);
        // If both fail, the greeting has the cause.
        await Promise.allSettled([greeted, info]);
        await greeted;
        this.identity = identityOf(await info);
        if (!this.identity) {
            const remedy = "use lease-store 0.8.0 or later";
            throw new WrongServerError(`cannot use ${this.#address}: it reports no cluster id; ${remedy}`);
        }
        await admit(this.identity);
        if (this.isRetired) throw new Error("the connection was closed");
        this.#state = "open";
        this.heardAt = now();
    }

    /** Only the driver's message is kept, because its errors carry the command, which may be `AUTH`. */
    #callError(error: unknown, sent: boolean): CallError {
        if (error instanceof CallError) return error;
        const isReply = isErrorReply(error);
        const cause = isReply ? error : (this.#socketError ?? error);
        const text = messageOf(cause);
        if (!sent && text.includes(FULL)) return new CallError(`${this.#address}: ${FULL}`, "full");
        const message = `${this.#address}: ${text}`;
        if (!sent && !isReply && isWrongServer(cause, this.#socket)) return new WrongServerError(message);
        if (!isReply) return new CallError(message, sent ? "unserved" : "unreachable", sent);
        const [code = ""] = text.split(" ", 1);
        return new CallError(message, FAILURE_OF_CODE[code] ?? "refused", sent && code === "UNKNOWN", code);
    }
}

function isErrorReply(error: unknown): boolean {
    return error instanceof Error && error.name === "ReplyError";
}

function isWrongServer(error: unknown, socket: Socket | undefined): boolean {
    if (!(error instanceof Error)) return false;
    const { code, message } = error as NodeJS.ErrnoException;
    const isUntrusted = socket instanceof TLSSocket && Boolean(socket.authorizationError);
    return isUntrusted || String(code).startsWith("ERR_SSL_") || NOT_RESP.test(message);
}

function timedOut(ms: number): string {
    return `no reply within ${Math.round(ms)} ms`;
}

function messageOf(error: unknown): string {
    // A host with several addresses fails with one error for each.
    if (error instanceof AggregateError) return error.errors.map(messageOf).join(", ");
    if (!(error instanceof Error)) return String(error);
    // The driver reports the first byte that it cannot parse, and an HTTP response begins with "H".
    if (error.message.startsWith('Unknown RESP type 72 "H"')) {
        return "the server answered with HTTP; use the client port of lease-store, not its admin port";
    }
    return NOT_RESP.test(error.message) ? "this is not a client port of lease-store" : error.message;
}

function plainTextError(address: string): CallError {
    const remedy = `set the option tls, or write redis://${address} if the network is trusted`;
    const message = `refusing to send the password to ${address} in plain text; ${remedy}`;
    return new CallError(message, "refused", false, "NOTLS");
}
