// Translates the drivers' errors into the ledger's.

import { describe, FenceError, OutcomeUnknownError } from "../errors.js";
import type { Fence } from "../leases/lease.js";
import {
    ClaimVoidedError,
    ConflictError,
    type Constraint,
    InsufficientBalanceError,
    LedgerError,
    NotGrantedError,
    NoTransactionError,
    RolledBackError,
    SchemaError,
    StaleTokenError,
    TakeoverFailedError,
    WalletRejectedError,
} from "./errors.js";

/** The fields that any of the drivers may set. */
interface DriverError {
    readonly code?: unknown;
    readonly message?: unknown;
    readonly hint?: string;
    readonly constraint?: unknown;
    readonly constraint_name?: string;
    readonly cause?: DriverError;
    readonly meta?: DriverError & {
        readonly driverAdapterError?: DriverError;
    };
    readonly originalCode?: string;
    readonly originalMessage?: string;
}

interface ServerError {
    readonly state: string;
    readonly message: string;
    readonly hint: string | undefined;
    readonly constraint: string | undefined;
}

export const ISOLATION_REMEDY =
    "give the ledger a role whose default_transaction_isolation is 'read committed', or set that in onConnect";
const TLS_REMEDY =
    "add sslrootcert=FILE to the URL if a private CA signed its certificate, sslmode=no-verify to only encrypt, " +
    "or sslmode=disable on a trusted network";

const IDLE_REMEDY =
    "the work paused for too long between two statements, so raise the option transactionTimeoutMs; " +
    "a shorter idle_in_transaction_session_timeout of the session still applies";
const CLOSED_HINT = "one possible cause is the idle limit, which the option transactionTimeoutMs raises";

const CAUSES_MAX = 6;
/** The server ended the session: by a takeover or a shutdown, or after one of its two transaction timeouts. */
const TERMINATED = /^(57P01|25P03|25P04)$/;
const CONNECTION_STATE = /^(08|57P)/;
const CONNECTION_CODE = /^(ECONNRESET|EPIPE|CONNECTION_CLOSED|P1017)$/;
/** These errors of pg and Prisma have no code. */
const CONNECTION_MESSAGE = /Connection terminated|connection error and is not queryable|^ConnectionClosed$/;
/** How pg, postgres.js and TypeORM refuse a statement after the end of their session. */
const CLOSED_MESSAGE = /connection error and is not queryable|^write CONNECTION_CLOSED|runner (was )?already released/;
/** The system gave up on an open socket. The same codes after `connect` would mean that nothing was sent. */
const UNREACHABLE_MESSAGE = /^(read|write) (ETIMEDOUT|EHOSTUNREACH|ENETUNREACH)$|^SocketTimeout$/m;
/** Prisma has rolled the transaction back after its own timeout. */
const EXPIRED_MESSAGE = /cannot be executed on an expired transaction/;
/** These libraries refuse a statement after the commit or rollback themselves: postgres.js, Prisma, Kysely and Knex. */
const ENDED_MESSAGES = [
    /^UNSAFE_TRANSACTION: The transaction has ended/,
    /on a (committed transaction|transaction that was rolled back)/,
    /^Transaction is already (committed|rolled back)/,
    /^Transaction query already complete/,
];
/** Node.js's codes for a certificate that it cannot verify. */
const UNVERIFIED_CODE = /CERT|^UNABLE_TO_VERIFY/;
/** A full server, or an error of the network or the resolver. */
const PASSING_LOGIN_CODE = /^(53...|E[A-Z]+|EAI_AGAIN)$/;
/** Prisma cannot reach the server, or its pool or the server is full. */
const PASSING_PRISMA_CODE = /^P(1001|1002|2024|2028|2037)$/;
const NO_TLS_MESSAGE = "The server does not support SSL connections";

/** The server has committed, but its synchronous standby may lack the commit. */
export class UnconfirmedError extends OutcomeUnknownError {
    constructor(reason: string, options?: ErrorOptions) {
        super(`the commit is not confirmed, so repeat the call: ${reason}`, options);
    }
}

/** The error and those that it wraps. Why a confirmation failed says nothing about the call, which has committed. */
function causesOf(error: unknown): DriverError[] {
    const causes: DriverError[] = [];
    let next = error as DriverError | undefined;
    while (next && !(next instanceof UnconfirmedError) && causes.length < CAUSES_MAX) {
        causes.push(next);
        next = next.cause ?? next.meta?.driverAdapterError ?? next.meta;
    }
    return causes;
}

export function serverErrorOf(error: unknown): ServerError | undefined {
    // The innermost comes first, because Prisma's own codes look like SQLSTATEs.
    for (const cause of causesOf(error).reverse()) {
        const state = cause.originalCode ?? cause.code;
        if (typeof state === "string" && /^(\d[\dA-Z]|FN|P0|XX)[\dA-Z]{3}$/.test(state)) {
            const constraint = typeof cause.constraint === "string" ? cause.constraint : cause.constraint_name;
            return { state, message: String(cause.originalMessage ?? cause.message), hint: cause.hint, constraint };
        }
    }
    return undefined;
}

export function wasTerminated(error: unknown): boolean {
    return TERMINATED.test(serverErrorOf(error)?.state ?? "");
}

/** A lock timeout, a deadlock or a statement timeout. */
export function isBlocked(error: unknown): boolean {
    return /^(55P03|40P01|57014)$/.test(serverErrorOf(error)?.state ?? "");
}

/** Whether a statement gave up its wait for a fence or a player. A takeover that was not permitted has the same code. */
export function isStillLocked(error: unknown): boolean {
    const { state, message = "" } = serverErrorOf(error) ?? {};
    return state === "55P03" || (state === "FN007" && !message.includes("may not end it"));
}

function hasExpired(error: unknown): boolean {
    return causesOf(error).some(({ message }) => EXPIRED_MESSAGE.test(String(message)));
}

export function isSessionEnd(error: unknown): boolean {
    const isDisconnect = ({ code, message }: DriverError): boolean =>
        CONNECTION_CODE.test(String(code)) ||
        CONNECTION_MESSAGE.test(String(message)) ||
        UNREACHABLE_MESSAGE.test(String(message));
    const state = serverErrorOf(error)?.state ?? "";
    const wasEnded = wasTerminated(error) || hasExpired(error);
    return wasEnded || CONNECTION_STATE.test(state) || causesOf(error).some(isDisconnect);
}

/** Programs test the driver's own error, so it is marked instead of replaced. */
export function asRetryable<E>(error: E): E {
    return Object.assign(error as E & object, { retryable: true });
}

/** For a transaction that the ledger has begun. A library reports a session that ended while idle only as closed. */
export function idleFailure(error: unknown): unknown {
    if (error instanceof FenceError || !(error instanceof Error)) return error;
    const isClosed = causesOf(error).some(({ message }) => CLOSED_MESSAGE.test(String(message)));
    if (serverErrorOf(error)?.state === "25P03") error.message += `; ${IDLE_REMEDY}`;
    else if (isClosed) error.message += `; ${CLOSED_HINT}`;
    return error;
}

export function timeoutError(timeoutMs: number): OutcomeUnknownError {
    const problem = `the database did not answer within callTimeoutMs (${timeoutMs} ms), or the pool was full`;
    return new OutcomeUnknownError(`${problem} (see max, and the URL's connection_limit); a ledger call is safe to repeat`);
}

/** For a connection that could not be opened. Nothing was sent on it. */
export function loginFailure(cause: unknown): unknown {
    if (cause instanceof FenceError || typeof cause !== "object" || cause === null) return cause;
    const { code, message } = cause as DriverError;
    if (message === NO_TLS_MESSAGE || UNVERIFIED_CODE.test(String(code))) {
        return new LedgerError(`cannot verify the database server: ${String(message)}; ${TLS_REMEDY}`, { cause });
    }
    return isPassing(cause) ? asRetryable(cause) : cause;
}

/** Other failures to get a connection, such as a wrong password, need a change to the setup. */
function isPassing(cause: DriverError): boolean {
    return PASSING_LOGIN_CODE.test(String(cause.code)) || isSessionEnd(cause) || /timeout/i.test(String(cause.message));
}

/** For a library that could not begin a transaction, as when its pool is full. Nothing was stored. */
export function beginFailure(cause: unknown): unknown {
    if (cause instanceof FenceError || typeof cause !== "object" || cause === null) return cause;
    const { code } = cause as DriverError;
    return PASSING_PRISMA_CODE.test(String(code)) || isPassing(cause) ? asRetryable(cause) : cause;
}

/** Reads the message, because Prisma drops the constraint's name. */
function conflict(message: string, cause: unknown): ConflictError {
    if (/^the event \S+ was voided/.test(message)) return new ClaimVoidedError(message, "void", { cause });
    let constraint: Constraint = "reward_event_id";
    if (message.startsWith("the source key ")) constraint = "source_key";
    else if (/^(the|no) (payment )?attempt /.test(message)) constraint = "attempt_id";
    return new ConflictError(message, constraint, { cause });
}

function insufficientBalance({ message, constraint = "" }: ServerError, cause: unknown): InsufficientBalanceError {
    const quoted = /insufficient balance of ("(?:[^"\\]|\\.)*")/.exec(message)?.[1];
    return new InsufficientBalanceError(message, quoted ? (JSON.parse(quoted) as string) : constraint, { cause });
}

/** For any statement, since an application may also call the SQL functions itself. */
export function statementFailure(cause: unknown): unknown {
    if (cause instanceof FenceError) return cause;
    if (cause instanceof Error && ENDED_MESSAGES.some((ended) => ended.test(cause.message))) {
        return new NoTransactionError("the transaction has ended", { cause });
    }
    const error = serverErrorOf(cause);
    switch (error?.state) {
        case "FN001":
            return new StaleTokenError(error.message, { cause });
        case "FN003":
            return conflict(error.message, cause);
        case "FN007":
            return new TakeoverFailedError(error.message, { cause });
        case "FN008":
            return new WalletRejectedError(error.message, error.constraint || undefined, { cause });
        case "FN010":
            return insufficientBalance(error, cause);
        case "FN012":
            return new NotGrantedError(error.message, { cause });
        case "25006":
        case "40P01":
        case "57014":
            return asRetryable(cause);
        default:
            return hasExpired(cause) ? asRetryable(cause) : cause;
    }
}

function invalidArgument(problem: string, hint: string | undefined, cause: unknown): RangeError {
    const message = problem.replace("allow_random_look => true", "allowRandomLook: true");
    return new RangeError(hint ? `${message}. ${hint}` : message, { cause });
}

/** For a refusal that a function has returned as a row. */
export function refusal(action: string, code: string, message: string, constraint: string | null): unknown {
    const cause = Object.assign(new Error(message), { code, constraint });
    const named = `cannot ${action}: ${message}`;
    if (code === "55000") return new SchemaError(named, { cause });
    if (code === "FN008") return new WalletRejectedError(named, constraint ?? undefined, { cause });
    return /^(22|23514)/.test(code) ? invalidArgument(named, undefined, cause) : statementFailure(cause);
}

/** For a call of one of the ledger's functions, where general SQLSTATEs have a known cause. */
export function functionFailure(cause: unknown, schema: string): unknown {
    if (cause instanceof FenceError) return cause;
    const error = serverErrorOf(cause);
    switch (error?.state) {
        case "3F000":
        case "42883": {
            const remedy = "call ledger.installSchema(), run reward-ledger migrate, or correct the option schema";
            return new SchemaError(`the ledger in schema ${schema} is missing or too old; ${remedy}`, { cause });
        }
        case "42501": {
            if (error.message.startsWith("only the owner")) return new SchemaError(error.message, { cause });
            const grants = `USAGE ON SCHEMA ${schema} and EXECUTE ON ALL FUNCTIONS IN SCHEMA ${schema}`;
            return new SchemaError(`${error.message}; grant this role ${grants}`, { cause });
        }
        case "55000":
            // Prisma drops the constraint's name.
            return /wallet|balances|older than/.test(error.message) ? new SchemaError(error.message, { cause }) : cause;
        case "25000":
            return error.message.includes("READ COMMITTED")
                ? new LedgerError(`${error.message}; ${ISOLATION_REMEDY}`, { cause })
                : cause;
        case "23514":
            return invalidArgument(error.message, error.hint, cause);
        default:
            return statementFailure(cause);
    }
}

/** For a statement that commits by itself. */
export function autocommitFailure(cause: unknown): unknown {
    if (!isSessionEnd(cause)) return cause;
    return new OutcomeUnknownError("the database connection ended during the call; it is safe to repeat", { cause });
}

export function installFailure(cause: unknown): unknown {
    const error = serverErrorOf(cause);
    if (error?.state === "55000") return new SchemaError(error.message, { cause });
    if (error?.state !== "42501") return statementFailure(cause);
    const remedy = "install the schema as the ledger's owner, or as the database's owner for a new ledger";
    return new SchemaError(`${error.message}; ${remedy}`, { cause });
}

/** For any failure of `ledger_confirm`. The outcome is unknown, unless the server has found a mistake of the caller. */
export function unconfirmed(cause: unknown): Error {
    const error = serverErrorOf(cause);
    switch (error?.state) {
        case "22023":
            return new RangeError("cannot confirm: the id is not a result of ledger.commitId", { cause });
        case "25000":
            return new TypeError(`cannot confirm: ${error.message}`, { cause });
        case "40000":
            return new RolledBackError(error.message, { cause });
        default:
            return new UnconfirmedError(error?.message ?? String(cause), { cause });
    }
}

export function isAbortedTransaction(error: unknown): boolean {
    return serverErrorOf(error)?.state === "25P02";
}

/** For an error after the loss of a lease. */
export function failureAfterLoss(cause: unknown, fences: readonly Fence[]): unknown {
    if (cause instanceof FenceError || !isSessionEnd(cause)) return cause;
    const leases = describe(fences.map(({ name }) => name));
    return new StaleTokenError(`the transaction was ended and rolled back after the loss of ${leases}`, { cause });
}
