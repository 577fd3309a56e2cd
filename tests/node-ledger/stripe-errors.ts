// Every HTTP status and error type of https://docs.stripe.com/api/errors, and the ways to get no response.

import type Stripe from "stripe";

export interface Fault {
    /** With `reset`, the connection closes instead. */
    readonly status: number | "reset";
    readonly type?: Stripe.PaymentIntent.LastPaymentError.Type;
    readonly code?: Stripe.PaymentIntent.LastPaymentError.Code;
    /** Whether the charge is made nevertheless. */
    readonly executes?: boolean;
}

export const RATE_LIMIT: Fault = { status: 429, code: "rate_limit" };
export const LOST_REQUEST: Fault = { status: 503, type: "api_error" };

/** The request charged nothing. */
export const REFUSALS: readonly Fault[] = [
    { status: 400, code: "parameter_missing" },
    { status: 400, code: "amount_too_large" },
    { status: 400, code: "rate_limit" },
    { status: 401, code: "api_key_expired" },
    { status: 402, type: "card_error", code: "expired_card" },
    { status: 403, code: "secret_key_required" },
    { status: 404, code: "resource_missing" },
    RATE_LIMIT,
];

/** The request, or the one that it conflicts with, may have charged. */
export const INDETERMINATE: readonly Fault[] = [
    { status: 400, type: "idempotency_error" },
    { status: 409, code: "idempotency_key_in_use" },
    { status: 429, code: "lock_timeout" },
    ...[424, 500, 502, 503, 504].map((status) => ({ status, type: "api_error" })),
].flatMap((fault) => [fault, { ...fault, executes: true }]);
