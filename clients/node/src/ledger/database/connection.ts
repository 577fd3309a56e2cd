import { startTimeout } from "../../runtime/clock.js";
import { clearTimeout, setTimeout } from "../../runtime/timers.js";
import { LedgerError } from "../errors.js";
import { asRetryable, serverErrorOf, timeoutError, UnconfirmedError } from "../failures.js";
import type { Client, Notice, Result } from "./pg.js";

/** The warning's code is generic and its text is translated, so only the routine identifies it. */
const STANDBY_WAIT = "SyncRepWaitForLSN";
const READ_ONLY = "25006";
const TIMER_MS_MAX = 2 ** 31 - 1;
/** How long the server gets to end an idle session. */
const RETIRE_MS = 1000;

/** One of the ledger's own connections. It runs one statement at a time, and closes if that gets no reply. */
export class Connection {
    /** Why the connection has closed. */
    failure: Error | undefined;
    /** As of the last reply: `I` outside a transaction, `T` inside one, and `E` inside one that has failed. */
    status = "I";
    /** Whether the server has refused a write, as a former primary does. */
    isReadOnly = false;
    #canceledWait: Notice | undefined;
    /** The server's error for the current statement. */
    #refusal: Error | undefined;
    #reject: ((error: Error) => void) | undefined;

    constructor(
        readonly client: Client,
        private readonly callTimeoutMs: number,
    ) {
        client.on("error", (error) => this.close(error));
        client.on("notice", (notice) => {
            if (notice.routine === STANDBY_WAIT) this.#canceledWait = notice;
        });
        client.connection.on("readyForQuery", ({ status }) => {
            this.status = status;
            if (this.#refusal) this.#reject?.(this.#refusal);
        });
    }

    get isReusable(): boolean {
        return !this.failure && !this.isReadOnly && this.status === "I";
    }

    /** Whether it has broken or gone silent, and was not ended by the server or the ledger. */
    get isLost(): boolean {
        return this.failure !== undefined && !(this.failure instanceof LedgerError) && !serverErrorOf(this.failure);
    }

    /** When this settles, `status` and `failure` are current. */
    async send(query: string | object, values: unknown[] | undefined, timeoutMs: number): Promise<Result | Result[]> {
        if (this.failure) throw this.failure;
        const expire = (): void => this.close(timeoutError(this.callTimeoutMs));
        const stopTimeout = timeoutMs > TIMER_MS_MAX ? undefined : startTimeout(timeoutMs, expire);
        this.#canceledWait = undefined;
        try {
            return await new Promise((resolve, reject) => {
                this.#reject = reject;
                this.client.query(query, values).then(resolve, (error: unknown) => this.#failed(error as Error));
            });
        } finally {
            stopTimeout?.();
            this.#reject = this.#refusal = undefined;
        }
    }

    /** For a statement that commits. PostgreSQL reports a canceled wait for the standby as a success, with a warning. */
    async commit(query: string | object, values: unknown[] | undefined, timeoutMs: number): Promise<Result | Result[]> {
        const reply = await this.send(query, values, timeoutMs);
        const cause = this.#canceledWait;
        if (cause) throw new UnconfirmedError(String(cause.message), { cause });
        return reply;
    }

    close(reason: Error): void {
        if (this.failure) return;
        // The server's last error says why it has closed the connection.
        this.failure = asRetryable(this.#refusal ?? reason);
        this.client.connection.stream.destroy();
        this.#reject?.(this.failure);
    }

    /** Takes an idle connection out of its pool at once. Resolves when the server no longer counts the session. */
    async retire(): Promise<void> {
        const { stream } = this.client.connection;
        this.failure ??= new LedgerError("the idle connection was closed");
        // pg's pool removes and ends an idle client that reports an error.
        this.client.emit("error", this.failure);
        if (stream.destroyed) return;
        const timer = setTimeout(() => stream.destroy(), RETIRE_MS).unref();
        await new Promise((resolve) => stream.once("close", resolve));
        clearTimeout(timer);
    }

    /** pg rejects before the server has said whether the session and its transaction continue. */
    #failed(error: Error): void {
        const state = serverErrorOf(error)?.state;
        this.isReadOnly ||= state === READ_ONLY;
        if (this.client.readyForQuery) this.#reject?.(error);
        else if (state === undefined) this.close(error);
        else this.#refusal = error;
    }
}
