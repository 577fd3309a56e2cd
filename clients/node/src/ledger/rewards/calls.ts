// The reward calls, as both a ledger and a transaction offer them.

import { LedgerError } from "../errors.js";
import { outcomeOf, type Telemetry } from "../telemetry.js";
import type { Id } from "../types.js";
import * as encoding from "./encoding.js";
import * as results from "./results.js";
import type { Target } from "./targets.js";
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
} from "./types.js";

function refundOutcome({ outcome, delivery }: results.Refund): string {
    return delivery === "dead_letter" ? delivery : outcome;
}

export class Calls {
    /** @param prefix Precedes a call's name in its metric. */
    constructor(
        private readonly target: Target,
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
        return this.#refund("voidEvent", () => encoding.eventVoidRequest(request)) as Promise<VoidReport>;
    }

    voidSource(request: SourceRefund): Promise<VoidReport> {
        return this.#refund("voidSource", () => encoding.sourceVoidRequest(request)) as Promise<VoidReport>;
    }

    refundPart(request: PartialRefund): Promise<PartialRefundResult> {
        return this.#refund("refundPart", () => encoding.partialRefundRequest(request)) as Promise<PartialRefundResult>;
    }

    retryOwed(key: RewardKey | PurchaseKey): Promise<RetryResult> {
        return this.#refund("retryOwed", () => encoding.retryRequest(key)) as Promise<RetryResult>;
    }

    async get(key: RewardKey | PurchaseKey): Promise<RewardReport | null> {
        const json = await this.target.read<results.RecordJson | null>(encoding.getRequest(key));
        return json && results.rewardReport(json);
    }

    async balance(player: Id, item: string): Promise<bigint> {
        const { balance } = await this.target.read<{ balance: string }>(encoding.balanceRequest(player, item));
        return BigInt(balance);
    }

    async balances(player: Id): Promise<Amounts> {
        const request = encoding.playerRequest("balances", player);
        return results.amountsOf((await this.target.read<{ balances: Record<string, string> }>(request)).balances);
    }

    async history(player: Id, options: HistoryOptions): Promise<HistoryPage> {
        return results.historyPage(await this.target.read(encoding.historyRequest(player, options)));
    }

    #write(name: string, encode: () => encoding.WriteRequest): Promise<GrantResult> {
        return this.telemetry.measure(this.prefix + name, outcomeOf, (trace) => this.target.write(encode(), trace));
    }

    #refund(name: string, encode: () => encoding.CallRequest): Promise<results.Refund> {
        return this.telemetry.measure(this.prefix + name, refundOutcome, async (trace) => {
            const request = encode();
            const result = results.refundResult(await this.target.refund(request, trace));
            if (result.owed) trace.owed = result.owed;
            if (result.delivery === "dead_letter") {
                const problem = `the call to ${request.action} did not take everything back: ${String(result.problem)}`;
                this.telemetry.warn(new LedgerError(problem));
            }
            return result;
        });
    }
}
