import type { Fence, MultiLease } from "../leases/lease.js";
import type { LeaseOptions } from "../options.js";
import type { ConnectionLimit } from "./connection-limit.js";
import type {
    Amounts,
    EventRefund,
    GrantResult,
    HistoryOptions,
    HistoryPage,
    PartialRefund,
    PartialRefundResult,
    PurchaseKey,
    RetryResult,
    Reward,
    RewardKey,
    RewardReport,
    SourceRefund,
    Spend,
    SpendResult,
    VoidReport,
} from "./rewards/types.js";

/** The configuration of a pg `Pool`, for the ledger's own connections. */
export interface ConnectionConfig {
    connectionString?: string | undefined;
    host?: string | undefined;
    port?: number | undefined;
    user?: string | undefined;
    password?: string | (() => string | Promise<string>) | undefined;
    database?: string | undefined;
    /**
     * Unless this, the URL or `PGSSLMODE` says otherwise, a server that is not on loopback is verified.
     *
     * An `sslmode` follows pg's rules, under which even `require` verifies the server. In two cases, the ledger does what
     * `psql` does instead:
     *
     * - `sslmode=verify-ca`, with a CA file in `sslrootcert`, checks the certificate's chain, but not its host name. For the
     *   same effect in a pg pool of your own, add `uselibpqcompat=true` to that pool's URL.
     * - `sslrootcert=system` trusts Node.js's certificate authorities. A pg pool of your own would look for a file named
     *   `system`.
     */
    ssl?: boolean | object | undefined;
    sslnegotiation?: string | undefined;
    enableChannelBinding?: boolean | undefined;
    /** Settings of each session, such as `-c search_path=tenant`. */
    options?: string | undefined;
    application_name?: string | undefined;
    statement_timeout?: number | false | undefined;
    lock_timeout?: number | undefined;
    idle_in_transaction_session_timeout?: number | undefined;
    /**
     * The most connections, or a limit that several ledgers share. The default is the URL's `connection_limit` or `max`,
     * or else 10. Transactions leave two free.
     */
    max?: number | ConnectionLimit | undefined;
    min?: number | undefined;
    maxUses?: number | undefined;
    maxLifetimeSeconds?: number | undefined;
    idleTimeoutMillis?: number | null | undefined;
    /** Limits a login. The default is 5,000. */
    connectionTimeoutMillis?: number | undefined;
    keepAlive?: boolean | undefined;
    keepAliveInitialDelayMillis?: number | undefined;
    stream?: (() => unknown) | undefined;
    types?: object | undefined;
    /** Called once for each new connection, before its first use. */
    onConnect?(client: LedgerConnection): unknown;
}

/** The `query` of a pg client. */
export interface LedgerConnection {
    // eslint-disable-next-line @typescript-eslint/no-explicit-any -- as in pg
    query<Row = any>(
        query: string | { text: string; values?: unknown[]; name?: string },
        values?: unknown[],
    ): Promise<{ rows: Row[]; rowCount: number | null; command: string }>;
}

/** Runs one statement with the parameters `$1`, `$2` and so on. It returns the rows, or an object `{ rows, rowCount }`. */
export type QueryFunction = (text: string, values: (string | null)[]) => PromiseLike<unknown>;

/** A number must be a safe integer. */
export type Id = string | number | bigint;
/** A positive 64-bit integer. A number must be a safe integer. */
export type Amount = string | number | bigint;

export interface LedgerOptions<Db = LedgerConnection> extends Pick<LeaseOptions, "ttlMs"> {
    /** How long a call waits for its lease. The default is 30,000. */
    waitMs?: number | undefined;
    /** The ledger's schema, without quotes. The default is the database's existing ledger, or else `ledger`. */
    schema?: string | undefined;
    /**
     * Whether the ledger's connections use named prepared statements. The default is `false`, which works behind any pooler.
     * Behind one, set it only if the pooler supports them.
     */
    prepare?: boolean | undefined;
    /**
     * What `ledger.grant` and `ledger.spend` do during an outage of the store. The default is `fail`. With `grant-unfenced`,
     * they proceed without the player's lease.
     */
    whenStoreUnavailable?: "fail" | "grant-unfenced" | undefined;
    /**
     * What a write, a transaction or a payment on the ledger does in the async context of a ledger transaction's work.
     *
     * - `refuse`, the default: it fails at once with an `InsideTransactionError`, and so does the transaction. After the
     *   work has ended, it waits for the commit, and fails without one.
     * - `alone`: it commits by itself, even if the transaction rolls back. Use it for a queue that requests share.
     */
    insideTransaction?: "refuse" | "alone" | undefined;
    /**
     * Runs the ledger's transactions and checkouts in those of your library, which `tx.db` then is. For example:
     * `(work) => prisma.$transaction(work, { timeout: 30_000 })`. It must start a new transaction in the ledger's database.
     */
    begin?: ((work: (db: Db) => Promise<unknown>) => PromiseLike<unknown>) | undefined;
    /** Limits each wait for the database, including a statement of a transaction's work. The default is 10,000. */
    callTimeoutMs?: number | undefined;
    /**
     * Limits the work of a `playerTransaction`. The default is 25,000, and the maximum is one day. Every transaction that
     * the ledger begins can pause between two statements for 5 s more than this, and at least 30 s, unless the session has
     * a shorter timeout.
     */
    transactionTimeoutMs?: number | undefined;
    /** Called at the end of each write, transaction, payment and gateway call. In a transaction, that is before the commit. */
    onMetric?: ((metric: CallMetric) => void) | undefined;
}

export interface PlayerTransactionOptions extends LeaseOptions {
    /** Replaces the player's lease: other names, or a lease that you hold. */
    lease?: string | readonly string[] | Fence | MultiLease | undefined;
}

export interface CallMetric {
    /**
     * `grant`, `spend`, `voidEvent`, `voidSource`, `refundPart`, `retryOwed`, `transaction`, `fence`, or a payment or
     * gateway call, such as `payment.pay` or `gateway.charge`. A write on `tx` has a prefix, as in `tx.grant`.
     */
    readonly operation: string;
    /**
     * The result's outcome, `dead_letter` for a rejected reversal, `committed` for a transaction, `accepted` for a fence, or
     * the error's name.
     */
    readonly outcome: string;
    /** Whether the call presented a fencing token. */
    readonly fenced: boolean;
    /** The number of earlier holders' transactions that the call ended. */
    readonly takeovers: number;
    /** The amounts that a void, a partial refund or `retryOwed` has left owed. It is absent if there are none. */
    readonly owed?: Readonly<Record<string, bigint>>;
    /** Includes the wait for the lease. */
    readonly durationMs: number;
}

/** The calls of a transaction. They commit with it, and fail once it has ended. It can continue after a refused write. */
export interface LedgerTransaction<Db = unknown> {
    /** Your library's transaction, after `join` or with the option `begin`. Otherwise it has only pg's `query`. */
    readonly db: Db;
    /**
     * Runs a statement with the parameters `$1`, `$2` and so on, and returns its rows.
     *
     * After `join` or `fence` on postgres.js or a query function, it throws a `TypeError`: use `db` instead.
     */
    query<Row = Record<string, unknown>>(text: string, values?: readonly unknown[]): Promise<Row[]>;
    /** Like `query`, but returns the number of rows that the statement changed. */
    update(text: string, values?: readonly unknown[]): Promise<number>;
    /** Like `ledger.grant`, under this transaction's lease if it has one. */
    grant(reward: Reward): Promise<GrantResult>;
    spend(spend: Spend): Promise<SpendResult>;
    voidEvent(request: EventRefund): Promise<VoidReport>;
    voidSource(request: SourceRefund): Promise<VoidReport>;
    refundPart(request: PartialRefund): Promise<PartialRefundResult>;
    retryOwed(key: RewardKey | PurchaseKey): Promise<RetryResult>;
    /** This and the other reads include the changes of this transaction. */
    get(key: RewardKey | PurchaseKey): Promise<RewardReport | null>;
    balance(player: Id, item: string): Promise<bigint>;
    balances(player: Id): Promise<Amounts>;
    history(player: Id, options?: HistoryOptions): Promise<HistoryPage>;
    /** Makes the player's grants, spends and voids wait for this transaction. Call it before you read their rows. */
    lockPlayer(player: Id): Promise<void>;
}
