import type { LeaseOptions } from "../options.js";
import type { FencedTransaction, GatewayResult, Payment, PaymentRequest } from "./types.js";

/** The ledger keeps the note, such as the gateway's own id. Any other reply, and any exception, counts as `unknown`. */
export type GatewayReply = GatewayResult | { readonly result: GatewayResult; readonly note?: string | undefined };

export interface RecordedPayment extends Payment {
    readonly note: string;
}

export interface PaymentOptions<Db = unknown> {
    /** Charges with `attemptId` as the idempotency key. It can be called more than once for an attempt. */
    charge: (payment: Payment) => GatewayReply | PromiseLike<GatewayReply>;
    /** Looks an attempt up. It returns `null` only if the gateway never received it. */
    status: (payment: Payment) => GatewayReply | null | PromiseLike<GatewayReply | null>;
    /** Marks your order as paid. It runs in the transaction that records the approval, so its writes commit once. */
    record: (tx: FencedTransaction<Db>, payment: RecordedPayment) => unknown;
    /** Like `record`, for each declined attempt. */
    recordDecline?: ((tx: FencedTransaction<Db>, payment: RecordedPayment) => unknown) | undefined;
    /** How long the gateway remembers an idempotency key. Without it, a charge can be resent at any age. */
    keyLifetimeMs?: number | undefined;
    /** Reads your order, which is not charged if this returns `false`. */
    awaitsPayment?: ((tx: FencedTransaction<Db>, payment: Payment) => boolean | PromiseLike<boolean>) | undefined;
    /** Receives the order id in its canonical spelling. The default name is `lock:order-ID`. */
    leaseName?: ((order: string) => string) | undefined;
}

export interface PaymentResult {
    readonly outcome: GatewayResult | "skipped" | "contradicted" | "too_many";
    readonly attemptId?: string;
    /** Whether this call ran `record` or `recordDecline`, and saw it commit. */
    readonly recorded: boolean;
    /** The exception behind the outcome, if there was one. */
    readonly cause?: unknown;
}

export interface AbandonedResult extends Omit<PaymentResult, "outcome"> {
    /** `held`: a worker has the order's lease. `foreign`: the attempt was started under another lease name. */
    readonly outcome: PaymentResult["outcome"] | "held" | "foreign" | "error";
    readonly order: string;
    readonly attemptId: string;
}

export interface Payments {
    /** Charges an order once. It is safe to repeat after `unknown` and after any error. */
    pay(request: PaymentRequest, options?: Omit<LeaseOptions, "shared" | "limit" | "permits">): Promise<PaymentResult>;
    /** Finishes the unresolved attempts of at least this age, five minutes by default. It never starts an attempt. */
    finishAbandoned(olderThanMs?: number): Promise<AbandonedResult[]>;
}
