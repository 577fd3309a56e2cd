import type { FenceClient } from "../../client.js";
import type { LeaseLostError } from "../../errors.js";
import type { Lease, MultiLease } from "../../leases/lease.js";
import { checkOptions, LEASE_RULES, type LeaseOptions } from "../../options.js";
import { fencesOf } from "../arguments.js";
import type { ConnectionLimit } from "../connection-limit.js";
import type { Database } from "../database/database.js";
import { failureAfterLoss, idleFailure, statementFailure } from "../failures.js";
import { playerLease } from "../rewards/encoding.js";
import type { Telemetry } from "../telemetry.js";
import type { LedgerOptions } from "../types.js";
import { libraryTransactions } from "./begin.js";
import { JoinedLink } from "./joined.js";
import { limitColumns, type Transact } from "./link.js";
import { ownTransactions } from "./own.js";
import { Restarts } from "./restarts.js";
import { withWorkContext } from "./running-work.js";
import { type Entry, failureUnder, type Held, Scope } from "./scope.js";
import type { Seats } from "./seats.js";
import { runWithin } from "./time-limit.js";
import { Transaction } from "./transaction.js";

type Work<Db, T> = (tx: Transaction<Db>) => T | Promise<T>;

interface Settings<Db> extends Pick<LedgerOptions<Db>, "ttlMs" | "waitMs" | "begin"> {
    readonly limit: ConnectionLimit;
    readonly transactionTimeoutMs: number;
}

/** Runs work under leases and in transactions, for `Ledger` and its payments. */
export class Runner<Db> {
    readonly #transact: Transact;
    readonly #seats: Seats;
    readonly #restarts: Restarts;

    constructor(
        private readonly client: FenceClient | null,
        private readonly database: Database,
        private readonly telemetry: Telemetry,
        private readonly settings: Settings<Db>,
    ) {
        const { begin, limit, transactionTimeoutMs } = settings;
        const limits = limitColumns(database.pool.callTimeoutMs, transactionTimeoutMs);
        this.#transact = begin ? libraryTransactions(database, begin, limits) : ownTransactions(database, limits);
        this.#seats = limit.seats;
        this.#restarts = new Restarts(limit.longWaits, database.pool.callTimeoutMs);
    }

    /** Like `withLease`, but the work's result stands even if the lease was lost: the database has decided. */
    async leased<T>(
        names: string | readonly string[],
        options: LeaseOptions,
        work: (lease: Lease | MultiLease) => Promise<T>,
    ): Promise<T> {
        if (!this.client)
            throw new TypeError("this ledger has no lease client; use ledger.grant or ledger.withoutLease");
        checkOptions(options, LEASE_RULES, "cannot acquire a lease");
        const { ttlMs = this.settings.ttlMs, waitMs = this.settings.waitMs } = options;
        let granted: Lease | MultiLease | undefined;
        try {
            return await this.client.runScoped(names, { ...options, ttlMs, waitMs }, (lease) => {
                granted = lease;
                return work(lease);
            });
        } catch (error) {
            throw granted ? afterRelease(error, granted) : error;
        }
    }

    /** Runs `work` in a transaction, which is fenced if there is a lease. */
    async transaction<T>(lease: Held | undefined, work: Work<Db, T>, entry: Entry): Promise<T> {
        const fences = lease ? fencesOf(lease) : [];
        const locks = entry.player === undefined ? fences.map(({ name }) => name) : [playerLease(entry.player)];
        const statements = await this.database.schema.statements();
        const limitMs = entry.player === undefined ? undefined : this.settings.transactionTimeoutMs;
        const transact = (waitMs: number, onEntered: () => void): Promise<T> =>
            new Promise<T>((resolve, reject) => {
                withWorkContext((runAsWork) =>
                    this.#transact(async (link) => {
                        const scope = new Scope(link, statements, lease);
                        await scope.enter(entry, waitMs);
                        onEntered();
                        const tx = new Transaction<Db>(scope, this.telemetry);
                        return runWithin(limitMs, link, () => scope.run(() => runAsWork(() => work(tx))), reject);
                    }),
                ).then(resolve, reject);
            }).catch((error: unknown) => {
                throw idleFailure(statementFailure(failureUnder(lease, error)));
            });
        return this.#restarts.untilEntered(locks.join(), (...turn) => this.#seats.run(() => transact(...turn)));
    }

    /** Uses a transaction that the caller has begun. */
    async joined(db: unknown, lease?: Held): Promise<Scope> {
        let scope: Scope;
        try {
            const link = await JoinedLink.join(db, this.database.pool.callTimeoutMs);
            scope = new Scope(link, await this.database.schema.statementsIn(link.call), lease);
        } catch (error) {
            throw statementFailure(failureUnder(lease, error));
        }
        if (lease) await this.telemetry.measure("fence", accepted, (trace) => scope.fence(trace));
        return scope;
    }
}

const accepted = (): string => "accepted";

/** The holder of a lease that an operator ended may learn of the loss only from its release. */
function afterRelease(error: unknown, lease: Lease | MultiLease): unknown {
    const loss = lease.signal.reason as LeaseLostError | undefined;
    return loss && loss.reason !== "closed" ? failureAfterLoss(error, fencesOf(lease)) : error;
}
