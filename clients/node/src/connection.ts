import { isIP } from "node:net";
import type { ConnectionOptions } from "node:tls";

import { Redis } from "ioredis";

import { now, startTimeout } from "./clock.js";
import type { Endpoint, Settings } from "./settings.js";
import { type Identity, identityOf } from "./survey.js";

export type Command = readonly [name: string, ...args: (string | number)[]];

/** Rejects if a node with this identity must not be used. */
export type Admit = (node: Identity | undefined) => Promise<void>;

export interface Call {
    /** Builds the command at the moment it is sent. */
    readonly command: () => Command;
    readonly timeoutMs: number;
    readonly signal?: AbortSignal | undefined;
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

/** One connection to one node. It never reconnects, retries or queues a command. */
export class Connection {
    /** The node's cluster, once it has reported one. */
    identity: Identity | undefined;
    readonly #address: string;
    readonly #redis: Redis;
    readonly #opened: Promise<void>;
    /** For each call in progress, the function that fails it. */
    readonly #calls = new Set<(error: unknown) => void>();
    /** A retired connection takes no new calls, and closes after its last one. */
    #state: "opening" | "open" | "retired" = "opening";
    #socketError: Error | undefined;
    readonly #stopOpenTimeout: () => void;

    constructor({ host, port, address }: Endpoint, settings: Settings, admit: Admit) {
        this.#address = address;
        this.#redis = new Redis({
            host,
            port,
            tls: settings.tls && ({ servername: isIP(host) ? undefined : host, ...settings.tls } as ConnectionOptions),
            protocol: 2,
            lazyConnect: true,
            retryStrategy: null,
            enableOfflineQueue: false,
            autoResendUnfulfilledCommands: false,
            enableReadyCheck: false,
            disableClientInfo: true,
            maintNotifications: "disabled",
            connectTimeout: 0,
            disconnectTimeout: 0,
        });
        this.#redis.on("error", (error: Error) => (this.#socketError ??= error));
        this.#redis.on("end", () => (this.#state = "retired"));
        const { requestTimeoutMs } = settings;
        this.#stopOpenTimeout = startTimeout(requestTimeoutMs, () => this.close(timedOut(requestTimeoutMs)));
        this.#opened = this.#open(settings, admit).finally(this.#stopOpenTimeout);
        this.#opened.catch(() => this.#retire());
    }

    get isOpen(): boolean {
        return this.#state === "open";
    }

    get isRetired(): boolean {
        return this.#state === "retired";
    }

    /** Sends one command. Rejects with a `CallError`, or with the reason of the call's signal. */
    call({ command, timeoutMs, signal, retiresOnAbort }: Call): Promise<Answer> {
        return new Promise((resolve, reject) => {
            signal?.throwIfAborted();
            let sentAt: number | undefined;
            const finish = () => {
                stopTimeout();
                signal?.removeEventListener("abort", abort);
                this.#calls.delete(fail);
                if (this.isRetired) this.#retire();
            };
            const fail = (cause: unknown) => {
                const error = this.#callError(cause, sentAt !== undefined);
                // A new connection authenticates again, perhaps with a newer password.
                if (error.code === "NOAUTH") this.#state = "retired";
                reject(error);
                finish();
            };
            const abort = () => {
                // Replies come in order, so the abandoned request would delay the next one.
                if (sentAt !== undefined && retiresOnAbort) this.#state = "retired";
                reject(signal?.reason as Error);
                finish();
            };
            const send = () => {
                if (!this.#calls.has(fail)) return;
                const [name, ...args] = command();
                const at = (sentAt = now());
                this.#redis.call(name, args).then((reply) => {
                    resolve({ reply, sentAt: at });
                    finish();
                }, fail);
            };
            const stopTimeout = startTimeout(timeoutMs, () => {
                if (sentAt !== undefined) this.#state = "retired";
                fail(new CallError(`${this.#address}: ${timedOut(timeoutMs)}`, "unreachable", sentAt !== undefined));
            });
            this.#calls.add(fail);
            signal?.addEventListener("abort", abort);
            if (this.isOpen) send();
            else this.#opened.then(send).catch(fail);
        });
    }

    /** Closes the socket, and fails the calls in progress with `reason`. */
    close(reason = "the connection was closed"): void {
        this.#socketError ??= new Error(reason);
        for (const fail of this.#calls) fail(this.#socketError);
        this.#retire();
    }

    #retire(): void {
        this.#state = "retired";
        if (this.#calls.size > 0) return;
        this.#stopOpenTimeout();
        if (this.#redis.status !== "end") this.#redis.disconnect();
    }

    async #open({ username, password, database }: Settings, admit: Admit): Promise<void> {
        await this.#redis.connect();
        const secret = typeof password === "function" ? await password() : password;
        const handshake: Command[] = [];
        if (secret || username) handshake.push(["AUTH", username || "default", secret ?? ""]);
        if (database !== 0) handshake.push(["SELECT", database]);
        // A missing password or a full server is reported here, before any request can have been applied.
        handshake.push(["PING"]);
        const greeted = Promise.all(handshake.map(([name, ...args]) => this.#redis.call(name, args)));
        const info = this.#redis.call("INFO", ["cluster"]).catch((error: unknown) => {
            // An older release may deny `INFO` to this user, so a refusal only means that there is no id.
            if (!isErrorReply(error)) throw error;
        });
        // If both fail, the greeting has the cause.
        await Promise.allSettled([greeted, info]);
        await greeted;
        this.identity = identityOf(await info);
        await admit(this.identity);
        if (this.isRetired) throw new Error("the connection was closed");
        this.#state = "open";
    }

    /** Only the driver's message is kept, because its errors carry the command, which may be `AUTH`. */
    #callError(error: unknown, sent: boolean): CallError {
        if (error instanceof CallError) return error;
        const isReply = isErrorReply(error);
        const text = messageOf(isReply ? error : (this.#socketError ?? error));
        if (!sent && text.includes(FULL)) return new CallError(`${this.#address}: ${FULL}`, "full");
        const message = `${this.#address}: ${text}`;
        if (!isReply) return new CallError(message, sent ? "unserved" : "unreachable", sent);
        const [code = ""] = text.split(" ", 1);
        return new CallError(message, FAILURE_OF_CODE[code] ?? "refused", sent && code === "UNKNOWN", code);
    }
}

function isErrorReply(error: unknown): boolean {
    return error instanceof Error && error.name === "ReplyError";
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
    return /^(Protocol error|Unknown RESP type)/.test(error.message) ? "this is not a client port of lease-store" : error.message;
}
