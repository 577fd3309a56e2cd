import { LeaseHeldError } from "../../errors.js";
import type { Lease } from "../../leases/lease.js";
import { type LeaseOptions, range, type Rule, type } from "../../options.js";
import type { Admission } from "../admission.js";
import { anyText, callback, complete, fields, id } from "../arguments.js";
import type { Database } from "../database/database.js";
import { DEFAULT_SCHEMA } from "../database/schema.js";
import type { FunctionName, Sql } from "../database/statements.js";
import { LedgerError } from "../errors.js";
import { serializable } from "../json.js";
import { blockedFailure } from "../rewards/blocked.js";
import { outcomeOf, type Telemetry } from "../telemetry.js";
import type { Runner } from "../transactions/runner.js";
import type { Id } from "../types.js";
import { canonical, findingOf, paymentOf, type Request } from "./encoding.js";
import { reportOf, withHiddenData } from "./report.js";
import { PaymentRun } from "./run.js";
import type { Attempt, CheckoutCalls, CheckoutGateway, CheckoutReport, CheckoutSettings, Notice } from "./types.js";

const duration = range(0, Number.MAX_SAFE_INTEGER);
/** The range of a timer. */
const timeout = range(1, 2 ** 31 - 1);

const gateway: Rule = (value, what) => {
    type("object")(value, what);
    const members = value as Record<keyof CheckoutGateway, unknown>;
    const { name, keyLifetimeMs, pendingLifetimeMs, replyTimeoutMs, charge, status, cancel } = members;
    anyText(name, `${what}.name`);
    duration(keyLifetimeMs, `${what}.keyLifetimeMs`);
    for (const term of ["resendWindowMs", "lookupLagMs", "pendingLifetimeMs"] as const) {
        if (members[term] !== undefined) duration(members[term], `${what}.${term}`);
    }
    if (replyTimeoutMs !== undefined) timeout(replyTimeoutMs, `${what}.replyTimeoutMs`);
    callback(charge, `${what}.charge`);
    callback(status, `${what}.status`);
    if (cancel !== undefined || pendingLifetimeMs !== undefined) callback(cancel, `${what}.cancel`);
};

export const checkCheckout = fields(
    "cannot set up a checkout",
    { gateway, price: callback, record: callback },
    { recordDecline: callback, kind: anyText, leaseName: callback },
);
const orderId = complete(id);
const checkPay = fields("cannot pay", { order: orderId }, { data: anyText });
const checkNotice = fields(
    "cannot notify",
    { order: orderId },
    { attemptId: anyText, result: anyText, reference: type("string"), note: type("string"), amount: id },
);
const checkClose = fields("cannot close", { attemptId: anyText, reason: anyText });

function textOf(order: Id): string {
    orderId(order, "the order");
    return String(order);
}

function call(sql: Sql, action: string, name: FunctionName, values: (string | null)[]): Promise<[string][]> {
    return sql.call<[string]>(name, values).catch((error: unknown) => {
        throw blockedFailure(action, error);
    });
}

export async function listAttempts(sql: Sql, list: FunctionName, olderThanMs: number): Promise<Attempt[]> {
    duration(olderThanMs, "cannot list payments: olderThanMs");
    const rows = await call(sql, "list payments", list, [`${olderThanMs / 1000} seconds`]);
    return rows.map(([json]) => withHiddenData(paymentOf(json).attempt));
}

export class CheckoutFlow<Db> implements CheckoutCalls {
    constructor(
        private readonly runner: Runner<Db>,
        private readonly database: Database,
        private readonly admission: Admission,
        private readonly telemetry: Telemetry,
        private readonly hooks: CheckoutSettings<Db>,
    ) {}

    async pay(request: { order: Id; data?: string | undefined }, options?: LeaseOptions): Promise<CheckoutReport> {
        checkPay(request);
        return this.#admit({ intent: "pay", order_id: String(request.order), data: request.data }, options);
    }

    async notify(notice: Notice, options?: LeaseOptions): Promise<CheckoutReport> {
        checkNotice(notice);
        const { order, attemptId, result, reference } = notice;
        const finding = result === undefined ? { reference } : findingOf(notice, "a notice");
        return this.#admit({ intent: "notify", order_id: String(order), attempt_id: attemptId, ...finding }, options);
    }

    async cancel(order: Id, options?: LeaseOptions): Promise<CheckoutReport> {
        callback(Reflect.get(this.hooks.gateway, "cancel"), "cannot cancel: gateway.cancel");
        return this.#admit({ intent: "cancel", order_id: textOf(order) }, options);
    }

    finishAbandoned(olderThanMs = 300_000): Promise<(CheckoutReport & { attempt: Attempt })[]> {
        return this.admission.write("finishAbandoned", async () => {
            const results = [];
            for (const attempt of await listAttempts(this.database, "due_payments", olderThanMs)) {
                // The next process finishes the rest.
                if (this.admission.isClosed) break;
                const result = await this.#finish(attempt);
                results.push(serializable({ ...result, attempt: result.attempt ?? attempt }));
            }
            return results;
        });
    }

    async attempts(order: Id): Promise<Attempt[]> {
        const values = [textOf(order), this.hooks.kind ?? null];
        const rows = await this.admission.read(() => call(this.database, "read attempts", "order_payments", values));
        return rows.map(([json]) => withHiddenData(paymentOf(json).attempt));
    }

    async closeUnrecorded(request: { attemptId: string; reason: string }): Promise<boolean> {
        checkClose(request);
        const [row] = await this.admission.write("closeUnrecorded", () =>
            call(this.database, "close an attempt", "payment_close", [request.attemptId, request.reason]),
        );
        return row?.[0] === "1";
    }

    orderLease(order: Id): Promise<string> {
        return this.admission.read(() => this.#leaseName(order));
    }

    async #leaseName(order: Id): Promise<string> {
        const schema = await this.database.schema.name();
        const prefix = schema === DEFAULT_SCHEMA ? "lock" : `lock:${schema}`;
        const key = (this.hooks.kind ? `${this.hooks.kind}:` : "") + canonical(textOf(order));
        const name = this.hooks.leaseName ? this.hooks.leaseName(key) : `${prefix}:order-${key}`;
        anyText(name, "the result of leaseName");
        return name;
    }

    #admit(request: Request, options: LeaseOptions = {}): Promise<CheckoutReport> {
        return this.admission.write(request.intent, () => this.#run(request, options));
    }

    #run(request: Request, options: LeaseOptions): Promise<CheckoutReport> {
        type("object")(options, "cannot pay: the options");
        if (options.shared || options.limit) throw new TypeError("cannot pay: the lease must be exclusive");
        return this.telemetry.measure(`payment.${request.intent}`, outcomeOf, async (trace) => {
            const result = await this.runner.leased(await this.#leaseName(request.order_id), options, (lease) => {
                trace.fenced = true;
                return new PaymentRun(this.runner, this.telemetry, this.hooks, lease as Lease).run(request);
            });
            return reportOf(result);
        });
    }

    async #finish(attempt: Attempt): Promise<CheckoutReport> {
        const { order, attemptId, kind, leaseName } = attempt;
        try {
            const isOwn = kind === (this.hooks.kind ?? null) && leaseName === (await this.#leaseName(order));
            if (!isOwn) return reportOf({ outcome: "foreign", recorded: false });
            return await this.#run({ intent: "finish", order_id: order, attempt_id: attemptId }, { waitMs: 0 });
        } catch (cause) {
            if (cause instanceof LeaseHeldError) return reportOf({ outcome: "held", recorded: false, cause });
            this.telemetry.warn(new LedgerError(`cannot finish paying order ${order}: ${String(cause)}`, { cause }));
            return reportOf({ outcome: "error", recorded: false, cause });
        }
    }
}
