import { type } from "../../options.js";
import { anyText, checkPayment, fields } from "../arguments.js";
import type { Scope } from "../scope.js";
import type { AttemptCalls } from "./attempt-calls.js";
import type { PaymentReport, PaymentRequest, PaymentStart, PaymentStatus, ReportResult } from "./types.js";

type StartRow = [PaymentStart["outcome"], string, PaymentStatus, string | null, string, string | null];
type ReportRow = [ReportResult["outcome"], PaymentStatus, string, string];

const checkReport = fields("cannot report", { attemptId: anyText, result: anyText }, { note: type("string") });

/** The deprecated part of `Transaction`. */
export class AttemptTransaction implements AttemptCalls {
    readonly #scope: Scope;

    constructor(scope: Scope) {
        this.#scope = scope;
    }

    async startPayment(request: PaymentRequest): Promise<PaymentStart> {
        checkPayment(request);
        const { order, currency, amount } = request;
        const fence = this.#scope.firstFence();
        const [row] = await this.#scope.call("payment_start", [...fence, order, currency, amount, undefined]);
        const [outcome, attemptId, status, note, contradicted, staleApproval] = row as StartRow;
        if (outcome === "too_many") return { outcome };
        return { outcome, attemptId, status, note, contradicted: contradicted === "true", staleApproval };
    }

    async reportPayment(report: PaymentReport): Promise<ReportResult> {
        checkReport(report);
        // A gateway's message must not keep its result from being recorded.
        const note = report.note?.replace(/\0|\p{Surrogate}/gu, " ") ?? "";
        const [row] = await this.#scope.call("payment_report_only", [
            ...this.#scope.firstFence(),
            report.attemptId,
            report.result,
            note,
        ]);
        const [outcome, status, changed, contradicted] = row as ReportRow;
        return { outcome, status, changed: changed === "true", contradicted: contradicted === "true" };
    }
}
