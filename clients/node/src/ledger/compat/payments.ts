// `ledger.payments`: a checkout with the arguments and outcomes of version 0.3.

import type { LeaseOptions } from "../../options.js";
import { callback, checkPayment, fields, flag } from "../arguments.js";
import { CheckoutFlow, duration } from "../checkout/flow.js";
import { type Hooks, StepRejected } from "../checkout/run.js";
import type { CheckoutResult } from "../checkout/types.js";
import type { Dispatcher } from "../dispatcher.js";
import { LedgerError } from "../errors.js";
import { serializable } from "../json.js";
import type { Runner } from "../runner.js";
import type { Telemetry } from "../telemetry.js";
import type { Id } from "../types.js";
import type { AbandonedResult, GatewayReply, PaymentOptions, PaymentRequest, PaymentResult, Payments } from "./types.js";

const NO_LIFETIME =
    "ledger.payments has no keyLifetimeMs, so it can charge again after the gateway has forgotten an idempotency key";

const checkCallbacks = fields(
    "cannot set up payments",
    { charge: callback, status: callback, record: callback },
    { recordDecline: callback, awaitsPayment: callback, leaseName: callback, keyLifetimeMs: duration },
);

const OUTCOMES: Partial<Record<CheckoutResult["outcome"], PaymentResult["outcome"]>> = {
    approved: "approved",
    unrecorded: "approved",
    failed: "failed",
    skipped: "skipped",
    closed: "skipped",
    contradicted: "contradicted",
    too_many: "too_many",
};

const warned = new WeakSet<Telemetry>();

function resultOf({ outcome, attempt, recorded, cause }: CheckoutResult): PaymentResult {
    return serializable({
        outcome: OUTCOMES[outcome] ?? "unknown",
        ...(attempt && { attemptId: attempt.attemptId }),
        recorded,
        ...(cause !== undefined && { cause }),
    });
}

/** Other fields, such as an `amount` in another unit, have no meaning here. */
function replyOf(reply: GatewayReply | null): GatewayReply | null {
    return reply && typeof reply === "object" ? { result: reply.result, note: reply.note } : reply;
}

function hooksOf<Db>(options: PaymentOptions<Db>): Hooks<Db> {
    return {
        gateway: {
            keyLifetimeMs: options.keyLifetimeMs,
            charge: async ({ attemptId, order, currency, amount }) =>
                replyOf(await options.charge({ attemptId, order, currency, amount })),
            status: async (attempt) => replyOf(await options.status(attempt)),
        },
        record: (tx, attempt) => options.record(tx, attempt),
        recordDecline: options.recordDecline?.bind(options),
        leaseName: options.leaseName?.bind(options) ?? ((order) => `lock:order-${order}`),
        async reviewStep(tx, request, decide) {
            const decided = await decide(request);
            const { step, attempt } = decided;
            if (!attempt || (step !== "charge" && step !== "check_order")) return decided;
            const awaits = await options.awaitsPayment?.(tx, attempt);
            if (options.awaitsPayment) flag(awaits, "the result of awaitsPayment");
            if (step === "check_order") return decide({ ...request, after: step, awaits_payment: awaits });
            if (awaits !== false) return decided;
            const kept = request.after ? attempt : undefined;
            throw new StepRejected({ step: "done", outcome: "skipped", attempt: kept, recorded: false });
        },
    };
}

export class PaymentFlow<Db> implements Payments {
    readonly #checkout: CheckoutFlow<Db>;

    constructor(runner: Runner<Db>, dispatcher: Dispatcher, telemetry: Telemetry, options: PaymentOptions<Db>) {
        checkCallbacks(options);
        if (options.keyLifetimeMs === undefined && !warned.has(telemetry)) {
            warned.add(telemetry);
            telemetry.warn(new LedgerError(NO_LIFETIME));
        }
        this.#checkout = new CheckoutFlow(runner, dispatcher, telemetry, hooksOf(options));
    }

    async pay(request: PaymentRequest, options?: LeaseOptions): Promise<PaymentResult> {
        checkPayment(request);
        const { order, currency, amount } = request;
        const price = { currency, amount };
        return resultOf(await this.#checkout.run({ intent: "pay", order_id: String(order) }, options, price));
    }

    orderLease(order: Id): string {
        return this.#checkout.leaseName(order);
    }

    async finishAbandoned(olderThanMs?: number): Promise<AbandonedResult[]> {
        return (await this.#checkout.finishAbandoned(olderThanMs)).map((result) => {
            const { outcome, attempt } = result;
            const mapped = { ...resultOf(result), order: attempt.order, attemptId: attempt.attemptId };
            const keepsOutcome = outcome === "held" || outcome === "foreign" || outcome === "error";
            return serializable(keepsOutcome ? { ...mapped, outcome } : mapped);
        });
    }
}
