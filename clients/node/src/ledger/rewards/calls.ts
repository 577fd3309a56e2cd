// The reward calls, as both a ledger and a transaction offer them.

import { LedgerError } from "../errors.js";
import { serializable } from "../json.js";
import { hasFunction, type Sql } from "../statements.js";
import { outcomeOf, type Telemetry, type Trace } from "../telemetry.js";
import type { Id } from "../types.js";
import * as encoding from "./encoding.js";
import type {
    Amounts,
    GrantResult,
    Reward,
    RewardKey,
    RewardReport,
    SourceRefund,
    EventRefund,
    Spend,
    SpendResult,
    VoidReport,
} from "./types.js";

/** Where the statements of one call run: on the pool, or in a transaction. */
export interface Target {
    readonly sql: Sql;
    write(request: encoding.WriteRequest, trace: Trace): Promise<GrantResult>;
    void(request: encoding.VoidRequest, trace: Trace): Promise<encoding.VoidRow>;
}

/** Chooses the target of a call, and runs the call there. `lease` is the one that it takes outside a transaction. */
type Dispatch = <T>(name: string, call: (target: Target) => Promise<T>, lease?: string) => Promise<T>;

const voidOutcome = ({ outcome, delivery }: VoidReport): string => (delivery === "dead_letter" ? delivery : outcome);

/** Checks and copies the arguments now, since the call may start later. An error is thrown when they are used. */
function captured<T>(encode: () => T): () => T {
    try {
        const request = encode();
        return () => request;
    } catch (error) {
        return () => {
            throw error;
        };
    }
}

async function owedOf(sql: Sql, delivery: string | null, subject: string[]): Promise<Amounts | null> {
    if (delivery !== "dead_letter" || !(await hasFunction(sql, "owed"))) return null;
    const name = subject.length === 1 ? "owed_by_source" : "owed";
    return encoding.owedAmounts(await sql.call<[string, string]>(name, subject));
}

export class Calls {
    /** @param prefix Precedes a call's name in its metric. */
    constructor(
        private readonly dispatch: Dispatch,
        private readonly telemetry: Telemetry,
        private readonly prefix = "",
    ) {}

    grant(reward: Reward): Promise<GrantResult> {
        return this.#write("grant", () => encoding.grantRequest(reward));
    }

    spend(spend: Spend): Promise<SpendResult> {
        return this.#write("spend", () => encoding.spendRequest(spend)) as Promise<SpendResult>;
    }

    voidEvent(request: EventRefund): Promise<VoidReport> {
        return this.#void("voidEvent", () => encoding.eventVoidRequest(request));
    }

    voidSource(request: SourceRefund): Promise<VoidReport> {
        return this.#void("voidSource", () => encoding.sourceVoidRequest(request));
    }

    get(key: RewardKey): Promise<RewardReport | null> {
        const subject = captured(() => encoding.keyValues(key));
        return this.dispatch("get", async ({ sql }) => {
            const [row] = await sql.call<encoding.RecordRow>("get", subject());
            if (!row) return null;
            const record = encoding.rewardRecord(row);
            return serializable({ ...record, owed: await owedOf(sql, record.delivery, subject()) });
        });
    }

    balances(player: Id): Promise<Amounts> {
        return this.dispatch("balances", async ({ sql }) => {
            encoding.player(player, "the player");
            const rows = await sql.call<[item: string, digits: string]>("kept_balances", [String(player)]);
            return serializable(Object.fromEntries(rows.map(([item, digits]) => [item, BigInt(digits)])));
        });
    }

    #write(name: string, encode: () => encoding.WriteRequest): Promise<GrantResult> {
        let lease: string | undefined;
        const request = captured(() => {
            const encoded = encode();
            lease = encoding.playerLease(encoded.player);
            return encoded;
        });
        const write = (target: Target): Promise<GrantResult> =>
            this.telemetry.measure(this.prefix + name, outcomeOf, (trace) => target.write(request(), trace));
        return this.dispatch(name, write, lease);
    }

    #void(name: string, encode: () => encoding.VoidRequest): Promise<VoidReport> {
        const request = captured(encode);
        return this.dispatch(name, (target) =>
            this.telemetry.measure(this.prefix + name, voidOutcome, (trace) => this.#report(target, request(), trace)),
        );
    }

    async #report(target: Target, request: encoding.VoidRequest, trace: Trace): Promise<VoidReport> {
        const result = encoding.voidResult(await target.void(request, trace));
        if (result.delivery === "dead_letter") {
            const problem = `the call to ${request.action} did not take everything back: ${String(result.problem)}`;
            this.telemetry.warn(new LedgerError(problem));
        }
        const owed = await owedOf(target.sql, result.delivery, request.subject);
        if (owed) trace.owed = owed;
        return serializable({ ...result, wasGranted: result.delivery !== null, owed });
    }
}
