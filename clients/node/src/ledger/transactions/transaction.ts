// The typed calls of a transaction.

import { type } from "../../options.js";
import { lastResult } from "../database/pg.js";
import { Calls } from "../rewards/calls.js";
import { player as checkPlayer } from "../rewards/encoding.js";
import { transactionTarget } from "../rewards/targets.js";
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
} from "../rewards/types.js";
import type { Telemetry } from "../telemetry.js";
import type { Id, LedgerTransaction } from "../types.js";
import type { Link } from "./link.js";
import type { Scope } from "./scope.js";

type StepRow = [string, string, string | null];
type Callback = (error: unknown, reply?: unknown) => void;

function checkStatement(text: string, values: readonly unknown[]): void {
    type("string")(text, "the statement");
    if (!Array.isArray(values)) throw new TypeError("the statement's values must be an array");
}

/** It throws instead of rejecting, so that the transaction fails even if the call is not awaited. */
function checkLink({ hidesRollback }: Link, call: string): void {
    if (!hidesRollback) return;
    throw new TypeError(
        `${call} could commit after a rollback in a joined transaction of postgres.js or a query function; ` +
            "run the statement on your own db, which you passed to join or fence, or set the option begin",
    );
}

/** pg's `query`, with pg's errors. The work never gets the client, which it could keep or release. */
function pgQuery(scope: Scope, query: string | object, ...rest: unknown[]): Promise<unknown> | undefined {
    if (typeof query === "object" && "submit" in query) {
        throw new TypeError("tx.db cannot run a cursor or COPY; use your own transaction, with ledger.fence");
    }
    const callback = typeof rest.at(-1) === "function" ? (rest.pop() as Callback) : undefined;
    const unchanged = (error: unknown): unknown => error;
    const reply = scope.send((link) => link.query(query, rest[0] as unknown[] | undefined), unchanged);
    if (!callback) return reply;
    reply.then((result) => callback(null, result), callback);
    return undefined;
}

export class Transaction<Db> implements LedgerTransaction<Db> {
    readonly db: Db;
    readonly #scope: Scope;
    readonly #calls: Calls;

    constructor(scope: Scope, telemetry: Telemetry) {
        this.db = (scope.link.db ?? { query: pgQuery.bind(undefined, scope) }) as Db;
        this.#scope = scope;
        // Under several names, the ledger records the first.
        this.#calls = new Calls(transactionTarget(scope, scope.fences[0]), telemetry, "tx.");
    }

    query<Row>(text: string, values: readonly unknown[] = []): Promise<Row[]> {
        checkLink(this.#scope.link, "tx.query");
        return this.#query(text, values);
    }

    update(text: string, values: readonly unknown[] = []): Promise<number> {
        checkLink(this.#scope.link, "tx.update");
        return this.#update(text, values);
    }

    async #query<Row>(text: string, values: readonly unknown[]): Promise<Row[]> {
        checkStatement(text, values);
        return lastResult(await this.#scope.send((link) => link.query(text, [...values]))).rows as Row[];
    }

    async #update(text: string, values: readonly unknown[]): Promise<number> {
        checkStatement(text, values);
        return this.#scope.send((link) => link.update(text, [...values]));
    }

    grant(reward: Reward): Promise<GrantResult> {
        return this.#scope.requireAwait(() => this.#calls.grant(reward));
    }

    spend(spend: Spend): Promise<SpendResult> {
        return this.#scope.requireAwait(() => this.#calls.spend(spend));
    }

    voidEvent(request: EventRefund): Promise<VoidReport> {
        return this.#scope.requireAwait(() => this.#calls.voidEvent(request));
    }

    voidSource(request: SourceRefund): Promise<VoidReport> {
        return this.#scope.requireAwait(() => this.#calls.voidSource(request));
    }

    refundPart(request: PartialRefund): Promise<PartialRefundResult> {
        return this.#scope.requireAwait(() => this.#calls.refundPart(request));
    }

    retryOwed(key: RewardKey | PurchaseKey): Promise<RetryResult> {
        return this.#scope.requireAwait(() => this.#calls.retryOwed(key));
    }

    get(key: RewardKey | PurchaseKey): Promise<RewardReport | null> {
        return this.#calls.get(key);
    }

    balance(player: Id, item: string): Promise<bigint> {
        return this.#calls.balance(player, item);
    }

    balances(player: Id): Promise<Amounts> {
        return this.#calls.balances(player);
    }

    history(player: Id, options: HistoryOptions = {}): Promise<HistoryPage> {
        return this.#calls.history(player, options);
    }

    async lockPlayer(player: Id): Promise<void> {
        checkPlayer(player, "the player");
        await this.#scope.call("lock_player", [String(player)]);
    }

    async paymentStep(name: string, token: number, request: string): Promise<StepRow> {
        const [row] = await this.#scope.call<StepRow>("payment_step", [name, String(token), request]);
        return row as StepRow;
    }
}
