import { readFile } from "node:fs/promises";
import { join } from "node:path";

import type { FenceClient } from "../client.js";
import type { Fence, Lease, MultiLease } from "../lease.js";
import { LEASE_RULES, type LeaseOptions, type } from "../options.js";
import { callback, fields, flag, sqlText } from "./arguments.js";
import { driverOf } from "./drivers/index.js";
import { installFailure } from "./failures.js";
import type { PaymentOptions, Payments } from "./payment-types.js";
import { PaymentFlow } from "./payments.js";
import { Runner } from "./runner.js";
import { type Held, Scope } from "./scope.js";
import { Statements } from "./statements.js";
import { Transaction } from "./transaction.js";
import type {
    Database,
    FencedTransaction,
    LedgerOptions,
    LedgerTransaction,
    TransactionOf,
    UnresolvedPayment,
} from "./types.js";

type Names = string | readonly string[];
type LeaseOf<N> = N extends string ? Lease : N extends Names ? MultiLease : N;
type Work<D, N, T> = (tx: FencedTransaction<TransactionOf<D>>, lease: LeaseOf<N>) => T | Promise<T>;

/** An upgrade waits for the ledger's open transactions. */
const INSTALL_TIMEOUT_MS = 3_600_000;
const INSTALL_SETTINGS = `SELECT set_config('reward.schema', $1, true) AS schema,
    set_config('client_min_messages', 'warning', true) AS messages`;

const checkLedgerOptions = fields(
    "cannot create a ledger",
    {},
    { schema: sqlText(1, 63), prepare: flag, ttlMs: LEASE_RULES.ttlMs, waitMs: LEASE_RULES.waitMs },
);

/** The reward ledger in your PostgreSQL database. It opens no connection of its own, and needs no closing. */
export class Ledger<D extends Database = Database> {
    readonly #schema: string;
    readonly #statements: Statements;
    readonly #runner: Runner<TransactionOf<D>>;

    /** @param db A pg `Pool` or connected `Client`, a postgres.js `sql`, a Drizzle database or a `PrismaClient`. */
    constructor(client: FenceClient, db: D, options: LedgerOptions = {}) {
        if (typeof (client as Partial<FenceClient> | undefined)?.withLease !== "function") {
            throw new TypeError("cannot create a ledger: the first argument must be a FenceClient");
        }
        checkLedgerOptions(options);
        const { transact } = driverOf(db);
        if (!transact) throw new TypeError("cannot create a ledger on a transaction; pass that to ledger.fence");
        const { schema = "ledger", prepare = true, ttlMs, waitMs = 30_000 } = options;
        this.#schema = schema;
        this.#statements = new Statements(schema, prepare);
        this.#runner = new Runner(client, transact, this.#statements, { ttlMs, waitMs });
    }

    /** Installs or upgrades the ledger's tables and functions. It is safe to repeat, also from several processes. */
    async installSchema(): Promise<void> {
        const installer = await readFile(join(__dirname, "schema.sql"), "utf8");
        try {
            await this.#runner.unfenced(async (tx) => {
                await tx.query(INSTALL_SETTINGS, [this.#schema]);
                await tx.update(installer);
            }, INSTALL_TIMEOUT_MS);
        } catch (error) {
            throw installFailure(error);
        }
    }

    /**
     * Waits for the lease, runs `work` in a fenced transaction, commits, and releases the lease. Given a lease instead of
     * a name, it leaves that lease held.
     *
     * If the transaction commits, the call returns the work's result, even if the lease was lost meanwhile.
     */
    transaction<N extends Names | Fence | MultiLease, T>(lease: N, work: Work<D, N, T>): Promise<T>;
    transaction<N extends Names, T>(name: N, options: LeaseOptions | undefined, work: Work<D, N, T>): Promise<T>;
    async transaction<T>(target: Names | Held, second: unknown, third?: unknown): Promise<T> {
        const [options, work] = third === undefined ? [undefined, second] : [second as LeaseOptions | undefined, third];
        type("string", "object")(target, "the lease or its name");
        callback(work, "the last argument of ledger.transaction");
        const run = (lease: Held): Promise<T> =>
            this.#runner.fenced(lease, (tx) => (work as Work<D, Held, T>)(tx, lease));
        if (typeof target === "string" || Array.isArray(target)) return this.#runner.leased(target, options ?? {}, run);
        if (options) throw new TypeError("lease options do not apply to a lease that is already held");
        return run(target as Held);
    }

    /** Runs `work` in a transaction that is not fenced, for voids and deliveries. */
    async withoutLease<T>(work: (tx: LedgerTransaction<TransactionOf<D>>) => T | Promise<T>): Promise<T> {
        callback(work, "the argument of ledger.withoutLease");
        return this.#runner.unfenced(work);
    }

    /** Fences a transaction that you have begun. Call it first, and keep the lease until you have committed. */
    async fence<Db extends Database>(transaction: Db, lease: Fence | MultiLease): Promise<FencedTransaction<Db>> {
        type("object")(lease, "the lease");
        const scope = new Scope(this.#statements, lease);
        await scope.join(driverOf(transaction).connection);
        await scope.takeOver();
        return new Transaction(scope);
    }

    /** Like `fence`, without a lease. */
    async join<Db extends Database>(transaction: Db): Promise<LedgerTransaction<Db>> {
        const scope = new Scope(this.#statements);
        await scope.join(driverOf(transaction).connection);
        return new Transaction(scope);
    }

    /** Charges orders once through one gateway. */
    payments(options: PaymentOptions<TransactionOf<D>>): Payments {
        return new PaymentFlow(this.#runner, options);
    }

    /** Lists the payment attempts of at least this age that have no final result, oldest first. */
    unresolvedPayments(olderThanMs = 0): Promise<UnresolvedPayment[]> {
        return this.#runner.unfenced((tx) => tx.unresolvedPayments(olderThanMs));
    }
}
