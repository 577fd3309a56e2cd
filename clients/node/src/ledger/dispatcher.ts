import type { Driver } from "./drivers/driver.js";
import type { Target } from "./rewards/calls.js";
import { type PoolTargets, transactionTarget } from "./rewards/targets.js";
import { RunningWork } from "./running-work.js";
import type { Schema } from "./schema.js";
import type { Statements } from "./statements.js";

const CANNOT_JOIN =
    "cannot join the ledger transaction around it, because the pool's wrapper may choose another connection; " +
    "call it on tx, or after the transaction";

/** Runs a call in the ledger transaction in whose work it is made, or else on the pool. */
export class Dispatcher {
    /** @param trustsPool Whether the application has declared that its pool is the same for every caller. */
    constructor(
        private readonly driver: Driver,
        private readonly schema: Schema,
        private readonly pool: PoolTargets,
        private readonly trustsPool: boolean,
    ) {}

    run<T>(name: string, call: (target: Target) => Promise<T>): Promise<T> {
        const work = RunningWork.onPoolOf(this.driver);
        if (!work) return call(this.pool.forCall());
        return work.join(
            async () => call(await this.#targetIn(work, name)),
            () => call(this.pool.forCall()),
        );
    }

    async schemaName(): Promise<string> {
        const work = RunningWork.onPoolOf(this.driver);
        const onPool = async (): Promise<Statements> => this.schema.statements();
        return (await (work ? work.join(() => this.#statementsIn(work), onPool) : onPool())).schema;
    }

    async #statementsIn({ scope }: RunningWork): Promise<Statements> {
        return this.schema.statements((statement, values) => scope.execute(statement, values));
    }

    async #targetIn(work: RunningWork, name: string): Promise<Target> {
        const route = this.driver.source?.().route;
        if (route ? route !== work.source?.route : !this.trustsPool) throw new TypeError(`${name} ${CANNOT_JOIN}`);
        const { scope } = work;
        const statements = await this.#statementsIn(work);
        // The transaction's token means nothing to a ledger in another schema.
        const fence = statements.schema === scope.statements.schema ? scope.fences[0] : undefined;
        return transactionTarget({ call: (routine, values) => scope.call(routine, values, statements) }, fence);
    }
}
