import type { FenceClient } from "../client.js";
import { ClientClosedError } from "../errors.js";
import type { Fence, Lease, MultiLease } from "../leases/lease.js";
import { LEASE_RULES, type LeaseOptions, range, type } from "../options.js";
import { Admission } from "./admission.js";
import { callback, fields, flag, oneOf, sqlText } from "./arguments.js";
import { checkCheckout, CheckoutFlow, listAttempts } from "./checkout/flow.js";
import type { Attempt, CheckoutCalls, CheckoutSettings } from "./checkout/types.js";
import { configOf } from "./database/config.js";
import { Database } from "./database/database.js";
import { Pool } from "./database/pool.js";
import { LedgerError } from "./errors.js";
import { unconfirmed } from "./failures.js";
import { Calls } from "./rewards/calls.js";
import * as encoding from "./rewards/encoding.js";
import { PlayerLeases } from "./rewards/player-leases.js";
import { poolTarget } from "./rewards/targets.js";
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
import { Telemetry, type Trace } from "./telemetry.js";
import { commitIdOf, confirmCommit } from "./transactions/commits.js";
import { TRANSACTION_TIMEOUT_MS } from "./transactions/link.js";
import { Runner } from "./transactions/runner.js";
import type { Held } from "./transactions/scope.js";
import { Transaction } from "./transactions/transaction.js";
import type {
    ConnectionConfig,
    Id,
    LedgerConnection,
    LedgerOptions,
    LedgerTransaction,
    PlayerTransactionOptions,
    QueryFunction,
} from "./types.js";

type Names = string | readonly string[];
type LeaseOf<N> = N extends string ? Lease : N extends Names ? MultiLease : N;
type Work<Db, N, T> = (tx: LedgerTransaction<Db>, lease: LeaseOf<N>) => T | Promise<T>;
type PlayerWork<Db, T> = (tx: LedgerTransaction<Db>) => T | Promise<T>;

const checkKeepOptions = fields("cannot keep balances", {}, { pending: oneOf("credit") });

const checkLedgerOptions = fields(
    "cannot create a ledger",
    {},
    {
        schema: sqlText(1, 63),
        prepare: flag,
        ttlMs: LEASE_RULES.ttlMs,
        waitMs: LEASE_RULES.waitMs,
        whenStoreUnavailable: oneOf("fail", "grant-unfenced"),
        insideTransaction: oneOf("refuse", "alone"),
        begin: callback,
        callTimeoutMs: range(1, 2 ** 31 - 1),
        transactionTimeoutMs: range(1, 86_400_000),
        onMetric: callback,
    },
);
const checkPlayerOptions = fields("cannot run a transaction", {}, { ...LEASE_RULES, lease: type("string", "object") });

const SHARED_ORDERS =
    "two checkouts with the same gateway and kind share their order ids, so one can record the other's payment; " +
    "give each type of order its own kind, or create the checkout once";

const committed = (): string => "committed";

/**
 * The reward ledger in your PostgreSQL database. It opens its own connections on demand, with the package pg.
 *
 * Inside a transaction, make reward calls on `tx`. In your library's own transaction, make them on `join`.
 *
 * @typeParam Db The type of `tx.db`.
 */
export class Ledger<Db = LedgerConnection> implements AsyncDisposable {
    readonly #telemetry: Telemetry;
    readonly #database: Database;
    readonly #admission: Admission;
    readonly #runner: Runner<Db>;
    readonly #calls: Calls;
    readonly #hasClient: boolean;
    /** The number of checkouts for each gateway and kind. */
    readonly #checkouts = new Map<string, number>();
    #closing: Promise<void> | undefined;

    /**
     * @param client With `null`, grants take no lease, and only the unique key makes them pay once.
     * @param database A `postgres://` URL, or the configuration of a pg `Pool`.
     */
    constructor(client: FenceClient | null, database: string | ConnectionConfig, options: LedgerOptions<Db> = {}) {
        if (client !== null && typeof (client as Partial<FenceClient> | undefined)?.withLease !== "function") {
            throw new TypeError("cannot create a ledger: the first argument must be a FenceClient or null");
        }
        const config = configOf(database);
        checkLedgerOptions(options);
        const { ttlMs, waitMs = 30_000, callTimeoutMs = 10_000, begin, schema, prepare } = options;
        this.#hasClient = client !== null;
        this.#telemetry = new Telemetry(client, options.onMetric);
        const pool = new Pool(config, config.max.capacity, callTimeoutMs);
        this.#database = new Database(pool, this.#telemetry, { schema, prepare });
        this.#admission = new Admission(options.insideTransaction, this.#telemetry);
        const { transactionTimeoutMs = TRANSACTION_TIMEOUT_MS } = options;
        const settings = { ttlMs, waitMs, begin, limit: config.max, transactionTimeoutMs };
        this.#runner = new Runner(client, this.#database, this.#telemetry, settings);
        const leases = client ? new PlayerLeases(client, options) : undefined;
        this.#calls = new Calls(poolTarget(this.#database, leases, waitMs), this.#telemetry);
    }

    /** Waits for the calls in progress, and closes the connections. Idle ones do not keep the process alive. */
    async close(): Promise<void> {
        await this.#admission.close();
        await (this.#closing ??= this.#database.pool.close());
    }

    [Symbol.asyncDispose](): Promise<void> {
        return this.close();
    }

    /** Installs or upgrades the ledger's tables and functions. It is safe to repeat, also from several processes. */
    installSchema(): Promise<void> {
        return this.#admission.write("installSchema", () => this.#database.install());
    }

    /**
     * Makes the ledger keep the players' balances, so that it needs no wallet function. The first call needs the ledger's
     * owner. Any role can repeat it. It never replaces a wallet function. A refusal is a `SchemaError`.
     *
     * A ledger with claims is refused. `pending: "credit"` credits them instead, unless any was sent to a target.
     */
    async keepBalances(options: { readonly pending?: "credit" } = {}): Promise<void> {
        checkKeepOptions(options);
        await this.#admission.write("keepBalances", () => this.#database.keepBalances(options.pending ?? null));
    }

    /**
     * Makes the ledger write its entries to the outbox, from which its service delivers them. A new ledger refuses entries
     * until it has the outbox, kept balances or a wallet function, and this call replaces neither of those.
     *
     * The first call needs the ledger's owner. Any role can repeat it. A refusal is a `SchemaError`.
     */
    useOutbox(): Promise<void> {
        return this.#admission.write("useOutbox", () => this.#database.useOutbox());
    }

    /** The name of the ledger's schema, without quotes. */
    schema(): Promise<string> {
        return this.#admission.read(() => this.#database.schema.name());
    }

    /** The name of the lease that `grant` takes. `playerTransaction` takes it too. */
    playerLease(player: Id): string {
        encoding.player(player, "the player");
        return encoding.playerLease(player);
    }

    /** Grants an event to a player once, and credits the balance. It is safe to repeat after any error. */
    grant(reward: Reward): Promise<GrantResult> {
        return this.#admission.write("grant", () => this.#calls.grant(reward));
    }

    /**
     * Takes the cost from the wallet and grants the items, together and once. Rejects with an `InsufficientBalanceError`
     * if the player cannot pay, and with a `ClaimVoidedError` if the event was voided. It is safe to repeat after any error.
     */
    spend(spend: Spend): Promise<SpendResult> {
        return this.#admission.write("spend", () => this.#calls.spend(spend));
    }

    /** Voids an event before or after it happens: takes its items back, and returns its cost. It is safe to repeat. */
    voidEvent(request: EventRefund): Promise<VoidReport> {
        return this.#admission.write("voidEvent", () => this.#calls.voidEvent(request));
    }

    /** Like `voidEvent`, for every grant with the source key. */
    voidSource(request: SourceRefund): Promise<VoidReport> {
        return this.#admission.write("voidSource", () => this.#calls.voidSource(request));
    }

    /**
     * Takes back the refunded share of a purchase, rounded down for each item. The whole price voids it. Notices can
     * repeat, and arrive in any order. Rejects with a `NotGrantedError` if a part arrives before its purchase.
     */
    refundPart(request: PartialRefund): Promise<PartialRefundResult> {
        return this.#admission.write("refundPart", () => this.#calls.refundPart(request));
    }

    /** Passes the reversals that the wallet has rejected to it again. The result's `owed` is what remains. */
    retryOwed(key: RewardKey | PurchaseKey): Promise<RetryResult> {
        return this.#admission.write("retryOwed", () => this.#calls.retryOwed(key));
    }

    /**
     * Reads a reward or a spend. Returns `null` if it was neither applied nor voided. Of a source key that has paid for
     * several events, it reads the first.
     */
    get(key: RewardKey | PurchaseKey): Promise<RewardReport | null> {
        return this.#admission.read(() => this.#calls.get(key));
    }

    /** Reads a balance, which is 0 for an unknown player or item. Rejects unless the ledger keeps the balances. */
    balance(player: Id, item: string): Promise<bigint> {
        return this.#admission.read(() => this.#calls.balance(player, item));
    }

    /** Reads the balance of each item that the player has ever had. Rejects unless the ledger keeps the balances. */
    balances(player: Id): Promise<Amounts> {
        return this.#admission.read(() => this.#calls.balances(player));
    }

    /** Reads a page of the player's entries, newest first. */
    history(player: Id, options: HistoryOptions = {}): Promise<HistoryPage> {
        return this.#admission.read(() => this.#calls.history(player, options));
    }

    /**
     * Like `transaction` under the player's lease. It also locks the player, so that even a void waits for it. Work that
     * outlasts `transactionTimeoutMs` is rolled back, and the call rejects with a `TransactionTimeoutError`.
     *
     * If the ledger has no client, the call takes no lease, and only locks the player.
     */
    playerTransaction<T>(player: Id, work: PlayerWork<Db, T>): Promise<T>;
    playerTransaction<T>(player: Id, options: PlayerTransactionOptions | undefined, work: PlayerWork<Db, T>): Promise<T>;
    async playerTransaction<T>(player: Id, second: unknown, third?: unknown): Promise<T> {
        const [options = {}, work] = third === undefined ? [undefined, second] : [second, third];
        checkPlayerOptions(options as object);
        callback(work, "the last argument of ledger.playerTransaction");
        const ownLease = this.playerLease(player);
        const { lease, ...rest } = options as PlayerTransactionOptions;
        const target = lease ?? (this.#hasClient ? ownLease : undefined);
        const leaseOptions = target !== undefined && Object.keys(rest).length > 0 ? rest : undefined;
        return this.#transaction(target, leaseOptions, (tx) => (work as PlayerWork<Db, T>)(tx), player);
    }

    /**
     * Waits for the lease, runs `work` in a fenced transaction, commits, and releases the lease. Given a lease instead of
     * a name, it leaves that lease held.
     *
     * If the transaction commits, the call returns the work's result, even if the lease was lost meanwhile.
     *
     * Under several names, the ledger records the transaction's grants and spends under the name that is first in sorted
     * order.
     */
    transaction<N extends Names | Fence | MultiLease, T>(lease: N, work: Work<Db, N, T>): Promise<T>;
    transaction<N extends Names, T>(name: N, options: LeaseOptions | undefined, work: Work<Db, N, T>): Promise<T>;
    async transaction<T>(target: Names | Held, second: unknown, third?: unknown): Promise<T> {
        const [options, work] = third === undefined ? [undefined, second] : [second as LeaseOptions | undefined, third];
        type("string", "object")(target, "the lease or its name");
        callback(work, "the last argument of ledger.transaction");
        return this.#transaction(target, options, work as Work<Db, Held | undefined, T>);
    }

    #transaction<T>(
        target: Names | Held | undefined,
        options: LeaseOptions | undefined,
        work: Work<Db, Held | undefined, T>,
        player?: Id,
    ): Promise<T> {
        const transact = (trace: Trace): Promise<T> => {
            const run = (lease: Held | undefined): Promise<T> =>
                this.#runner.transaction(lease, (tx) => work(tx, lease), { trace, player });
            if (typeof target === "string" || Array.isArray(target))
                return this.#runner.leased(target, options ?? {}, run);
            if (options) throw new TypeError("lease options do not apply to a lease that is already held");
            return run(target as Held | undefined);
        };
        return this.#admission.write("a transaction", () => this.#telemetry.measure("transaction", committed, transact));
    }

    /** Runs `work` in a transaction that is not fenced. */
    async withoutLease<T>(work: PlayerWork<Db, T>): Promise<T> {
        callback(work, "the argument of ledger.withoutLease");
        return this.#transaction(undefined, undefined, (tx) => work(tx));
    }

    /** Fences a transaction that you have begun. Call it first, and keep the lease until you have committed. */
    async fence<Own extends QueryFunction | object>(
        transaction: Own,
        lease: Fence | MultiLease,
    ): Promise<LedgerTransaction<Own>> {
        type("object")(lease, "the lease");
        return new Transaction(await this.#runner.joined(transaction, lease), this.#telemetry);
    }

    /**
     * Like `fence`, without a lease.
     *
     * @param transaction A transaction of postgres.js, Drizzle, Prisma, Knex, Kysely or TypeORM, a pg client after its
     * `BEGIN`, or a function that runs a query in the transaction. Of those libraries, pass the argument of the
     * transaction's callback.
     */
    async join<Own extends QueryFunction | object>(transaction: Own): Promise<LedgerTransaction<Own>> {
        return new Transaction(await this.#runner.joined(transaction), this.#telemetry);
    }

    /**
     * Identifies a transaction that you commit yourself. Call it after the writes, and pass the result to `confirm`.
     * Rejects with a `RolledBackError` if one of its statements has failed.
     */
    commitId(transaction: QueryFunction | object): Promise<string> {
        return commitIdOf(this.#runner.joined(transaction));
    }

    /**
     * Checks that your transaction has committed, and that the synchronous standby has it, if there is one. Otherwise it
     * rejects with a `RolledBackError` or an `OutcomeUnknownError`. Call it after the commit. For `null`, it sends nothing.
     */
    async confirm(commitId: string | null): Promise<void> {
        if (commitId === null) return;
        sqlText(1, 100)(commitId, "cannot confirm: the id");
        try {
            await this.#admission.read(() => confirmCommit(this.#database, commitId));
        } catch (error) {
            throw error instanceof ClientClosedError ? unconfirmed(error) : error;
        }
    }

    /** Charges orders once through one gateway. */
    checkout(options: CheckoutSettings<Db>): CheckoutCalls {
        checkCheckout(options);
        const key = `${options.gateway.name}:${options.kind ?? ""}`;
        const count = (this.#checkouts.get(key) ?? 0) + 1;
        this.#checkouts.set(key, count);
        if (count === 2) this.#telemetry.warn(new LedgerError(SHARED_ORDERS));
        return new CheckoutFlow(this.#runner, this.#database, this.#admission, this.#telemetry, options);
    }

    /** Lists the unresolved and unrecorded payment attempts of at least this age. */
    openPayments(olderThanMs = 0): Promise<Attempt[]> {
        return this.#admission.read(() => listAttempts(this.#database, "open_payments", olderThanMs));
    }
}
