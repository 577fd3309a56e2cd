import { FenceError, shareAcrossCopies } from "../errors.js";

/** The base class of the ledger's errors. `cause` is the driver's error, if there was one. */
export class LedgerError extends FenceError {
    override readonly name: string = "LedgerError";
}

/** The database refused the token, or the session ended after the lease was lost. Retry only under a new lease. */
export class StaleTokenError extends LedgerError {
    override readonly name = "StaleTokenError";
    override readonly retryable: boolean = true;
}

export type Constraint = "attempt_id" | "reward_event_id" | "source_key" | "void";

/**
 * The call uses an id differently than an earlier claim, void or payment attempt did, as when an event id is repeated with
 * other items. A retry fails too.
 */
export class ConflictError extends LedgerError {
    override readonly name: string = "ConflictError";

    constructor(
        message: string,
        /** The kind of id that the two calls share. */
        readonly constraint: Constraint,
        options?: { cause?: unknown },
    ) {
        super(message, options);
    }
}

/** The event of a spend was voided. Nothing is owed, so acknowledge the message. */
export class ClaimVoidedError extends ConflictError {
    override readonly name = "ClaimVoidedError";
}

/** Another transaction holds the fence and could not be ended. The message names the remedy. */
export class TakeoverFailedError extends LedgerError {
    override readonly name = "TakeoverFailedError";
    override readonly retryable: boolean = true;
}

/**
 * The database is not set up for the call. The message names the remedy.
 *
 * For example, the schema is missing or too old, or the role lacks a privilege. The ledger may also have neither kept
 * balances, a wallet function nor the outbox, or its wallet function may be unguarded, broken or unable to take the call.
 */
export class SchemaError extends LedgerError {
    override readonly name = "SchemaError";
}

/**
 * The work caught a statement's error, did not await a statement, or ended the transaction itself. Nothing was committed.
 * From `commitId` or `confirm`, it means that your own transaction was rolled back.
 */
export class RolledBackError extends LedgerError {
    override readonly name = "RolledBackError";
}

/** The work of a player's transaction has outlasted `transactionTimeoutMs`. Nothing was committed. */
export class TransactionTimeoutError extends LedgerError {
    override readonly name = "TransactionTimeoutError";
    override readonly retryable: boolean = true;
}

/** The call needs a transaction, which was never begun or has ended. */
export class NoTransactionError extends LedgerError {
    override readonly name = "NoTransactionError";
}

/**
 * A write on the ledger was called in the async context of a ledger transaction, and was not sent. If the work was still
 * running, the transaction fails with this error too. A retry would then commit without it.
 */
export class InsideTransactionError extends LedgerError {
    override readonly name = "InsideTransactionError";
}

/**
 * The wallet function raised an error or returned null for a grant, a spend or the void of a spend. Nothing was stored, so
 * the call can be repeated later.
 */
export class WalletRejectedError extends LedgerError {
    override readonly name = "WalletRejectedError";

    constructor(
        message: string,
        /** The wallet's violated constraint, if there is one and the driver reports it. */
        readonly constraint: string | undefined,
        options?: { cause?: unknown },
    ) {
        super(message, options);
    }
}

/**
 * Another transaction blocked the call, no connection became free for a transaction, or the call exceeded
 * `statement_timeout`. Nothing was stored, and the call can be repeated.
 */
export class BlockedError extends LedgerError {
    override readonly name = "BlockedError";
    override readonly retryable: boolean = true;
}

/** A partial refund came before its purchase. Nothing was stored, so have the notice sent again later. */
export class NotGrantedError extends LedgerError {
    override readonly name = "NotGrantedError";
    override readonly retryable: boolean = true;
}

/** The player cannot pay. Nothing was stored, so the spend can be repeated once the balance has risen. */
export class InsufficientBalanceError extends LedgerError {
    override readonly name = "InsufficientBalanceError";

    constructor(
        message: string,
        /** The item of which the player has too little. */
        readonly item: string,
        options?: { cause?: unknown },
    ) {
        super(message, options);
    }
}

shareAcrossCopies({
    LedgerError,
    StaleTokenError,
    ConflictError,
    ClaimVoidedError,
    TakeoverFailedError,
    SchemaError,
    RolledBackError,
    TransactionTimeoutError,
    NoTransactionError,
    InsideTransactionError,
    WalletRejectedError,
    BlockedError,
    NotGrantedError,
    InsufficientBalanceError,
});
