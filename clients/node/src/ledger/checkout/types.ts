import type { LeaseOptions } from "../../options.js";
import type { Amount, Id, LedgerTransaction } from "../types.js";

type Awaitable<T> = T | PromiseLike<T>;
type ExclusiveLease = Omit<LeaseOptions, "shared" | "limit" | "permits">;

export type AttemptState =
    "unknown" | "pending" | "expired" | "mismatched" | "failed" | "unrecorded" | "approved" | "closed" | "contradicted";

/** A payment attempt, as the ledger stores it. */
export interface Attempt {
    /** The gateway's idempotency key. */
    readonly attemptId: string;
    readonly order: string;
    readonly currency: string;
    readonly amount: bigint;
    readonly state: AttemptState;
    readonly kind: string | null;
    readonly gateway: string | null;
    /** The gateway's own id, once a reply or a webhook has given it. */
    readonly reference: string | null;
    /**
     * What `pay` was given when it started this attempt. It can be a card's token, so it is not enumerable in a call's
     * result: you can read it, but `JSON.stringify`, `console.log` and `{ ...attempt }` omit it.
     */
    readonly data: string | null;
    readonly note: string;
    readonly ageMs: number;
    readonly leaseName: string | null;
}

interface ReplyFields {
    /** `failed` is final. An attempt that can still succeed is `pending`. */
    readonly result: "approved" | "failed" | "pending" | "unknown";
    readonly reference?: string | undefined;
    /** The amount that the gateway has charged. An approval requires it. */
    readonly amount?: Amount | undefined;
    /** It is stored with the attempt. For a decline, give the reason. */
    readonly note?: string | undefined;
}

interface ReplyWithAction extends ReplyFields {
    /** What the buyer needs to continue a pending attempt, such as a client secret or a URL. It is not stored. */
    readonly action?: string | null | undefined;
}

/** Any other reply, and any exception, is logged and counts as `unknown`. */
export type Reply = ReplyWithAction &
    ({ readonly amount: Amount } | { readonly result: "failed" | "pending" | "unknown" });

/**
 * The gateway processed no request of this `charge` call. The attempt fails, unless an earlier call may have charged.
 *
 * The ledger also emits a warning.
 */
export interface Refusal {
    readonly result: "refused";
    readonly note?: string | undefined;
}

/** Your calls to a gateway. They run outside any transaction. */
export interface CheckoutGateway {
    /** It is stored with each attempt, so it must not change. */
    readonly name: string;
    /** How long the gateway remembers an idempotency key. With 0, a charge is never resent. */
    readonly keyLifetimeMs: number;
    /** The age until which `finishAbandoned` can resend a charge. The default is 15 minutes. */
    readonly resendWindowMs?: number | undefined;
    /** The longest time until `status` finds a charge. Without it, an attempt that is never found needs an operator. */
    readonly lookupLagMs?: number | undefined;
    /** The age from which `finishAbandoned` cancels a pending attempt. It requires `cancel`. */
    readonly pendingLifetimeMs?: number | undefined;
    /**
     * How long a call can take, 90 s by default. The checkout then releases the order's lease, and rejects with an
     * `OutcomeUnknownError`. It still stores a late reply.
     */
    readonly replyTimeoutMs?: number | undefined;
    /** Charges with `attemptId` as the idempotency key. It can be called more than once for an attempt. */
    charge(attempt: Attempt): Awaitable<Reply | Refusal>;
    /** Looks an attempt up. Returns `null` if it cannot be found. */
    status(attempt: Attempt): Awaitable<Reply | null>;
    /** Cancels a pending attempt. Returns `failed` once it can no longer succeed. */
    cancel?(attempt: Attempt): Awaitable<Reply>;
}

export interface Price {
    readonly currency: string;
    /** In the currency's smallest unit. */
    readonly amount: Amount;
}

export interface CheckoutSettings<Db = unknown> {
    gateway: CheckoutGateway;
    /** Reads your order under its lease. Returns nothing unless the order awaits payment. */
    price: (tx: LedgerTransaction<Db>, order: string) => Awaitable<Price | null | undefined>;
    /** Fulfils your order, if `price` returns the charged amount. Its writes commit once for each approved attempt. */
    record: (tx: LedgerTransaction<Db>, attempt: Attempt) => unknown;
    /** Like `record`, for each declined or cancelled attempt. */
    recordDecline?: ((tx: LedgerTransaction<Db>, attempt: Attempt) => unknown) | undefined;
    /** Separates these orders from others with the same ids, such as `topup`. */
    kind?: string | undefined;
    /**
     * Receives the canonical order id, after `KIND:` if there is a kind. The default name is `lock:order-ID` in the
     * schema `ledger`, and `lock:SCHEMA:order-ID` in any other.
     */
    leaseName?: ((order: string) => string) | undefined;
}

/** What a webhook says. Without a `result`, the attempt is looked up. A `result` needs the `attemptId`. */
export interface Notice extends Partial<ReplyFields> {
    readonly order: Id;
    readonly attemptId?: string | undefined;
}

export type PaymentGroup = "paid" | "not_paid" | "wait" | "needs_operator";

export interface CheckoutReport {
    /** Only `finishAbandoned` returns `held` and `error`. */
    readonly outcome: AttemptState | "skipped" | "missing" | "foreign" | "too_many" | "held" | "error";
    readonly attempt?: Attempt | undefined;
    /** Whether this call ran `record` or `recordDecline`, and saw it commit. */
    readonly recorded: boolean;
    /** The exception behind the outcome, if there was one. */
    readonly cause?: unknown;
    /** What the outcome means for the order. */
    readonly group: PaymentGroup;
    /** Why the attempt has `failed`, such as the gateway's decline code. */
    readonly reason?: string | undefined;
    /** The gateway's `action` for a `pending` attempt. Repeat `pay` to get it again. */
    readonly action?: string | undefined;
    /** Whether `pay` left this card or price unused, because an earlier attempt may still be charged. */
    readonly blocked: boolean;
}

/** Every call is safe to repeat, also after an error. */
export interface CheckoutCalls {
    /** Charges an order once. Other `data`, such as another card's token, cancels a pending attempt first. */
    pay(request: { order: Id; data?: string | undefined }, options?: ExclusiveLease): Promise<CheckoutReport>;
    /** Handles a webhook. It never charges. */
    notify(notice: Notice, options?: ExclusiveLease): Promise<CheckoutReport>;
    /** Cancels the order's pending attempt at the gateway. It never charges. */
    cancel(order: Id, options?: ExclusiveLease): Promise<CheckoutReport>;
    /** Continues the due attempts of at least this age, five minutes by default. It never starts an attempt. */
    finishAbandoned(olderThanMs?: number): Promise<(CheckoutReport & { readonly attempt: Attempt })[]>;
    /** Reads an order's attempts, oldest first. */
    attempts(order: Id): Promise<Attempt[]>;
    /** Gives up recording a charge, as after its refund. Returns `false` unless the attempt was unrecorded. */
    closeUnrecorded(request: { attemptId: string; reason: string }): Promise<boolean>;
    /** The name of the lease that `pay` takes. Use it for the order's other writes. */
    orderLease(order: Id): Promise<string>;
}
