import type { PaymentReport, PaymentRequest, PaymentStart, ReportResult } from "./types.js";

/** The deprecated part of `FencedTransaction`. */
export interface AttemptCalls {
    /**
     * Adopts the order's active attempt, or starts one. Commit before you charge.
     *
     * @deprecated Use `checkout.pay`.
     */
    startPayment(request: PaymentRequest): Promise<PaymentStart>;
    /**
     * Records the gateway's result. Commit after every outcome.
     *
     * @deprecated Use `checkout.notify`.
     */
    reportPayment(report: PaymentReport): Promise<ReportResult>;
}
