import type { FenceClient } from "../client.js";
import type { LeaseLostError } from "../errors.js";
import type { Lease, MultiLease } from "../lease.js";
import { checkOptions, LEASE_RULES, type LeaseOptions } from "../options.js";
import { fencesOf } from "./arguments.js";
import type { Transact } from "./drivers/driver.js";
import { failureAfterLoss } from "./failures.js";
import { type Held, Scope } from "./scope.js";
import type { Statements } from "./statements.js";
import { Transaction } from "./transaction.js";

type Work<Db, T> = (tx: Transaction<Db>) => T | Promise<T>;

/** Runs work under leases and in transactions, for `Ledger` and its payments. */
export class Runner<Db> {
    constructor(
        private readonly client: FenceClient,
        private readonly transact: Transact,
        private readonly statements: Statements,
        private readonly defaults: Pick<LeaseOptions, "ttlMs" | "waitMs">,
    ) {}

    /** Like `withLease`, but the work's result stands even if the lease was lost: the database has decided. */
    async leased<T>(
        names: string | readonly string[],
        options: LeaseOptions,
        work: (lease: Lease | MultiLease) => Promise<T>,
    ): Promise<T> {
        checkOptions(options, LEASE_RULES, "cannot acquire a lease");
        const { ttlMs = this.defaults.ttlMs, waitMs = this.defaults.waitMs } = options;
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

    fenced<T>(lease: Held, work: Work<Db, T>, { allowStale = false } = {}): Promise<T> {
        const scope = new Scope(this.statements, lease);
        return scope.run(this.transact, { startsWithCall: true }, async () => {
            await scope.takeOver(allowStale);
            return work(new Transaction(scope));
        });
    }

    unfenced<T>(work: Work<Db, T>, timeoutMs?: number): Promise<T> {
        const scope = new Scope(this.statements);
        return scope.run(this.transact, { timeoutMs }, () => work(new Transaction(scope)));
    }
}

/** The holder of a lease that an operator ended may learn of the loss only from its release. */
function afterRelease(error: unknown, lease: Lease | MultiLease): unknown {
    const loss = lease.signal.reason as LeaseLostError | undefined;
    return loss && loss.reason !== "closed" ? failureAfterLoss(error, fencesOf(lease)) : error;
}
