// One call under an order's lease. ledger_payment_step decides each step, and this performs it.

import { describe, OutcomeUnknownError } from "../../errors.js";
import type { Lease } from "../../leases/lease.js";
import { startTimeout } from "../../runtime/clock.js";
import { checkPayment } from "../arguments.js";
import { LedgerError, StaleTokenError } from "../errors.js";
import { isSessionEnd } from "../failures.js";
import { serializable } from "../json.js";
import type { Telemetry } from "../telemetry.js";
import type { Runner } from "../transactions/runner.js";
import type { Transaction } from "../transactions/transaction.js";
import { type Finding, findingOf, paymentOf, type Request, requestJson } from "./encoding.js";
import type { RunResult } from "./report.js";
import type { Attempt, CheckoutSettings, Price, Reply } from "./types.js";

type Method = "charge" | "status" | "cancel";

interface Step extends Pick<RunResult, "attempt" | "recorded" | "blocked"> {
    readonly step: string;
    readonly outcome: RunResult["outcome"] | "stale";
}

const METHODS: Partial<Record<string, Method>> = { charge: "charge", look_up: "status", cancel: "cancel" };
const DEFAULT_REPLY_TIMEOUT_MS = 90_000;

export class PaymentRun<Db> {
    #cause: unknown;
    #action: string | undefined;
    #hasCalledRecord = false;
    #price: Price | null | undefined;

    constructor(
        private readonly runner: Runner<Db>,
        private readonly telemetry: Telemetry,
        private readonly hooks: CheckoutSettings<Db>,
        private readonly lease: Lease,
    ) {}

    async run(first: Request): Promise<RunResult> {
        for (let request = first; ;) {
            const { step, outcome, attempt, recorded, blocked } = await this.#commit(request);
            if (outcome === "stale") {
                const name = describe([this.lease.name]);
                throw new StaleTokenError(`${name} has had a newer holder; repeat the call to learn the result`);
            }
            const method = METHODS[step];
            if (attempt && method && this.hooks.gateway[method]) {
                const { intent, order_id, data } = first;
                const asked = { intent, order_id, data, attempt_id: attempt.attemptId, after: step };
                request = await this.#awaitReply(asked, this.#ask(method, attempt));
            } else if (step === "replace") {
                request = first;
            } else if (first.intent === "notify" && this.#cause !== undefined) {
                const problem = `cannot look up the payment of order ${first.order_id}; have the webhook sent again`;
                throw Object.assign(new LedgerError(problem, { cause: this.#cause }), { retryable: true });
            } else {
                return { outcome, attempt, recorded, blocked, action: this.#action, cause: this.#cause };
            }
        }
    }

    /**
     * At the timeout, this becomes a paused worker: it gives up the lease and reports nothing. Reporting `unknown` would
     * tell the ledger that the call has ended, and skip the grace period in which it may still charge.
     */
    async #awaitReply(asked: Request, reply: Promise<Finding>): Promise<Request> {
        const { replyTimeoutMs = DEFAULT_REPLY_TIMEOUT_MS } = this.hooks.gateway;
        const finding = await new Promise<Finding | undefined>((resolve, reject) => {
            const stopTimeout = startTimeout(replyTimeoutMs, () => resolve(undefined));
            reply.finally(stopTimeout).then(resolve, reject);
        });
        if (finding) return { ...asked, ...finding };

        const order = `order ${asked.order_id}`;
        const storeLate = reply.then((late) => this.#commit({ ...asked, ...late }));
        storeLate.catch((cause: unknown) => {
            this.telemetry.warn(new LedgerError(`cannot store a late reply for ${order}: ${String(cause)}`, { cause }));
        });
        throw new OutcomeUnknownError(
            `the gateway has not replied for ${order} within ${replyTimeoutMs} ms, and the buyer may have been charged; ` +
                "gateway.replyTimeoutMs sets this limit",
        );
    }

    /** A stale reply is committed too, and an interrupted one is repeated: an approval is evidence of the charge. */
    async #commit(request: Request): Promise<Step> {
        const allowStale = request.result !== undefined;
        const entry = { allowStale, trace: { fenced: true, takeovers: 0 } };
        const transact = (sent: Request): Promise<Step> =>
            this.runner.transaction(this.lease, (tx) => this.#step(tx, sent), entry);
        try {
            return await transact(request).catch((error: unknown) => {
                const wasInterrupted = error instanceof OutcomeUnknownError || isSessionEnd(error);
                if (allowStale && wasInterrupted) return transact(request);
                throw error;
            });
        } catch (error) {
            // If this fails too, the attempt stays listed as unresolved.
            const isApproved = this.#hasCalledRecord || (this.#isPriceOutdated(request) && request.result === "approved");
            if (isApproved) await transact({ ...request, record_failed: true }).catch(() => undefined);
            throw error;
        }
    }

    /** Without the lease, the order can have changed during the gateway's call. */
    #isPriceOutdated(request: Request): boolean {
        return request.after !== undefined && !request.record_failed && !this.lease.isValid;
    }

    async #step(tx: Transaction<Db>, request: Request): Promise<Step> {
        if (!request.after || this.#isPriceOutdated(request)) this.#price = await this.hooks.price(tx, request.order_id);
        const decided = await this.#decide(tx, request);
        const { step, outcome, attempt } = decided;
        if (outcome === "missing") {
            const named = `payment attempt ${String(request.attempt_id)} of order ${request.order_id}`;
            this.telemetry.warn(new LedgerError(`a webhook or reply names ${named}, which this ledger does not have`));
        }
        if (!attempt) return decided;

        const withWholeNote = serializable({ ...attempt, note: request.note ?? attempt.note });
        if (step === "record") {
            this.#hasCalledRecord = true;
            await this.hooks.record(tx, withWholeNote);
        } else if ((step === "decline" || step === "replace") && this.hooks.recordDecline) {
            await this.hooks.recordDecline(tx, withWholeNote);
        } else {
            return decided;
        }
        return { ...decided, recorded: true };
    }

    async #decide(tx: Transaction<Db>, request: Request): Promise<Step> {
        const [step, outcome, json] = await tx.paymentStep(this.lease.name, this.lease.token, this.#json(request));
        return { step, outcome: outcome as Step["outcome"], recorded: false, ...(json !== null && paymentOf(json)) };
    }

    #json(request: Request): string {
        const { gateway, kind } = this.hooks;
        const { currency, amount } = this.#price ?? {};
        if (this.#price) checkPayment({ order: request.order_id, currency, amount });
        const terms = {
            kind,
            gateway: gateway.name,
            key_lifetime_ms: gateway.keyLifetimeMs,
            resend_window_ms: gateway.resendWindowMs,
            lookup_lag_ms: gateway.lookupLagMs,
            pending_lifetime_ms: gateway.pendingLifetimeMs,
        };
        return requestJson({ ...request, ...terms, currency, amount: amount?.toString() });
    }

    async #ask(method: Method, attempt: Attempt): Promise<Finding> {
        // A worker can still pause after this check. Its late charge then has the same idempotency key as its successor's.
        if (method !== "status") this.lease.check();
        const { gateway } = this.hooks;
        const call = async (): Promise<Finding> => {
            const reply = (await gateway[method]?.(attempt)) as Reply | null | undefined;
            if (typeof reply?.action === "string") this.#action = reply.action;
            const finding = findingOf(reply, method);
            if (finding.result === "refused") {
                // A wrong API key would otherwise look like a run of declines.
                const reason = finding.note ?? "no reason was given";
                this.telemetry.warn(new LedgerError(`the gateway refused to charge order ${attempt.order}: ${reason}`));
            }
            return finding;
        };
        this.#cause = this.#action = undefined;
        try {
            return await this.telemetry.measure(`gateway.${method}`, ({ result }) => String(result), call);
        } catch (cause) {
            // The exception's text stays out of the ledger, because it may contain card data or credentials.
            this.#cause = cause;
            const problem = `${method} gave no result for order ${attempt.order}: ${String(cause)}`;
            this.telemetry.warn(new LedgerError(problem, { cause }));
            return { result: "unknown" };
        }
    }
}
