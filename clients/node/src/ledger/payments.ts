// A payment is two transactions under the order's lease, with the gateway's call between them.

import { describe, LeaseHeldError, OutcomeUnknownError } from "../errors.js";
import type { Lease } from "../lease.js";
import { type LeaseOptions, type } from "../options.js";
import { anyText, callback, checkPayment, fields, flag } from "./arguments.js";
import { StaleTokenError } from "./errors.js";
import { isSessionEnd } from "./failures.js";
import { charge, type Finding, lookUp } from "./gateway.js";
import type { AbandonedResult, PaymentOptions, PaymentResult, Payments } from "./payment-types.js";
import type { Runner } from "./runner.js";
import type { Transaction } from "./transaction.js";
import type { Payment, PaymentAttempt, PaymentRequest, UnresolvedPayment } from "./types.js";

/** An order to pay. With `attemptId`, only that attempt is continued. */
type Order = Omit<Payment, "attemptId"> & { readonly attemptId?: string };

/** A committed attempt that has no final result yet. */
interface OpenAttempt {
    readonly attempt: PaymentAttempt;
    readonly payment: Payment;
    readonly mayCharge: boolean;
}

/** Rolls back a new attempt for an order that does not await payment. */
class Skipped extends Error {}

const checkCallbacks = fields(
    "cannot set up payments",
    { charge: callback, status: callback, record: callback },
    { recordDecline: callback, awaitsPayment: callback, leaseName: callback },
);

/** As reward_order_key in SQL. An attempt can be adopted only under its own lease name, so all spellings need one. */
function canonical(order: string): string {
    return order
        .replace(/ +/g, " ")
        .trim()
        .replace(/[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i, (uuid) => uuid.toLowerCase())
        .replace(/^[a-z]+[^a-z\d]/i, (word) => word.toLowerCase());
}

export class PaymentFlow<Db> implements Payments {
    readonly #runner: Runner<Db>;
    readonly #options: PaymentOptions<Db>;

    constructor(runner: Runner<Db>, options: PaymentOptions<Db>) {
        checkCallbacks(options);
        this.#runner = runner;
        this.#options = options;
    }

    async pay(request: PaymentRequest, options: LeaseOptions = {}): Promise<PaymentResult> {
        checkPayment(request);
        type("object")(options, "cannot pay: the options");
        if (options.shared || options.limit) throw new TypeError("cannot pay: the lease must be exclusive");
        const { order, currency, amount } = request;
        return this.#leased({ order: String(order), currency, amount: BigInt(amount) }, options);
    }

    async finishAbandoned(olderThanMs = 300_000): Promise<AbandonedResult[]> {
        const results: AbandonedResult[] = [];
        for (const payment of await this.#runner.unfenced((tx) => tx.unresolvedPayments(olderThanMs))) {
            results.push(await this.#finish(payment));
        }
        return results;
    }

    async #finish(payment: UnresolvedPayment): Promise<AbandonedResult> {
        const untouched = { order: payment.order, attemptId: payment.attemptId, recorded: false };
        try {
            // It may be another gateway's attempt, which this gateway would not know and would charge again.
            if (payment.leaseName !== this.#leaseName(payment.order)) return { ...untouched, outcome: "foreign" };
            return { ...untouched, ...(await this.#leased(payment, { waitMs: 0 })) };
        } catch (cause) {
            return { ...untouched, outcome: cause instanceof LeaseHeldError ? "held" : "error", cause };
        }
    }

    #leaseName(order: string): string {
        const key = canonical(order);
        const name = this.#options.leaseName ? this.#options.leaseName(key) : `lock:order-${key}`;
        anyText(name, "the result of leaseName");
        return name;
    }

    async #leased(order: Order, options: LeaseOptions): Promise<PaymentResult> {
        const name = this.#leaseName(order.order);
        try {
            return await this.#runner.leased(name, options, (lease) => this.#pay(lease as Lease, order));
        } catch (error) {
            if (error instanceof Skipped) return { outcome: "skipped", recorded: false };
            throw error;
        }
    }

    async #pay(lease: Lease, order: Order): Promise<PaymentResult> {
        const started = await this.#runner.fenced(lease, (tx) => this.#start(tx, order));
        if ("outcome" in started) return started;
        const { payment } = started;
        const finding = await this.#find(lease, started);
        if (!finding) return { outcome: "skipped", attemptId: payment.attemptId, recorded: false };

        // A stale report is committed too, and an interrupted one is repeated: an approval is evidence of the charge.
        const report = (): Promise<PaymentResult | "stale"> =>
            this.#runner.fenced(lease, (tx) => this.#report(tx, payment, finding), { allowStale: true });
        const result = await report().catch((error: unknown) => {
            if (error instanceof OutcomeUnknownError || isSessionEnd(error)) return report();
            throw error;
        });
        if (result !== "stale") return result;
        throw new StaleTokenError(`${describe([lease.name])} has had a newer holder; pay again to learn the result`);
    }

    async #start(tx: Transaction<Db>, request: Order): Promise<OpenAttempt | PaymentResult> {
        const { order, currency, amount } = request;
        let attempt = await tx.startPayment({ order, currency, amount }, request.attemptId);
        // Only a start without an id reveals that another attempt of the order is contradicted.
        if (request.attemptId && attempt.outcome === "existing" && attempt.status !== "failed") {
            attempt = await tx.startPayment({ order, currency, amount });
        }
        if (attempt.outcome === "too_many") return { outcome: "too_many", recorded: false };
        const { attemptId, status } = attempt;
        if (attempt.contradicted) return { outcome: "contradicted", attemptId, recorded: false };
        if (status === "failed") return { outcome: "failed", attemptId, recorded: false };

        const payment = { attemptId, order, currency, amount };
        const awaitsPayment = await this.#options.awaitsPayment?.(tx, payment);
        if (this.#options.awaitsPayment) flag(awaitsPayment, "the result of awaitsPayment");
        if (status === "approved") {
            if (awaitsPayment) await this.#options.record(tx, { ...payment, note: attempt.note ?? "" });
            return { outcome: "approved", attemptId, recorded: awaitsPayment === true };
        }
        const mayCharge = awaitsPayment ?? true;
        if (attempt.outcome === "started" && !mayCharge) throw new Skipped();
        return { attempt, payment, mayCharge };
    }

    /** Returns `null` if the attempt has not been charged, and may not be. */
    async #find(lease: Lease, { attempt, payment, mayCharge }: OpenAttempt): Promise<Finding | null> {
        if (attempt.staleApproval !== null) return { result: "approved", note: attempt.staleApproval };
        const earlier = attempt.outcome === "started" ? null : await lookUp(this.#options, payment);
        return earlier ?? (mayCharge ? charge(this.#options, payment, lease) : null);
    }

    async #report(tx: Transaction<Db>, payment: Payment, finding: Finding): Promise<PaymentResult | "stale"> {
        const { attemptId } = payment;
        const { result, note, cause } = finding;
        const { outcome, status, changed, contradicted } = await tx.reportPayment({ attemptId, result, note });
        if (outcome === "stale") return "stale";
        if (contradicted) return { outcome: "contradicted", attemptId, recorded: false };
        if (status !== "approved" && status !== "failed")
            return { outcome: "unknown", attemptId, recorded: false, cause };

        const method = status === "approved" ? "record" : "recordDecline";
        // An operator may have approved the attempt during the gateway's call.
        const isDue = changed || (status === "approved" && (await this.#options.awaitsPayment?.(tx, payment)) === true);
        if (isDue) await this.#options[method]?.(tx, { ...payment, note });
        return { outcome: status, attemptId, recorded: isDue && this.#options[method] !== undefined };
    }
}
