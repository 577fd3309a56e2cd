// A loopback model of Stripe's PaymentIntents, refunds and disputes, written from its documentation. No live gateway was used.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

import Stripe from "stripe";

import type { Fault } from "./stripe-errors.js";

type Status = Stripe.PaymentIntent.Status;
type Response = [status: Fault["status"], body: string];

export interface Intent {
    id: string;
    status: Status;
    amount: number;
    amount_received: number;
    currency: string;
    payment_method: string;
    client_secret: string;
    last_payment_error?: { code: string; decline_code?: string } | undefined;
    /** In seconds, on the mock's clock. */
    created: number;
    metadata: { order: string; attemptId: string };
}

/** A refund or a dispute. */
export interface Return {
    id: string;
    payment_intent: string;
    status: string;
    amount: number;
    currency: string;
    payment_method_details?: { card: { case_type: string } };
}

export type DisputeFields = Partial<Return>;

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;

const AMOUNT_MIN = 50;
const SECRET = "whsec_test";
const CARDS: Partial<Record<string, Status>> = {
    visa: "succeeded",
    mastercard: "succeeded",
    declined: "requires_payment_method",
    challenge: "requires_action",
    debit: "processing",
};
const EVENTS: Partial<Record<Status, string>> = { requires_payment_method: "payment_failed" };

const ok = (body: unknown): Response => [200, JSON.stringify(body)];
const refusal = (status: Fault["status"], error: object): Response => [
    status,
    JSON.stringify({ error: { type: "invalid_request_error", ...error } }),
];

/** A page has two elements, so that a test needs few of them to have several pages. */
function page(all: Return[], url: string): Response {
    const query = new URLSearchParams(url.split("?")[1]);
    const own = all.filter(({ payment_intent }) => payment_intent === query.get("payment_intent"));
    const rest = own.slice(own.findIndex(({ id }) => id === query.get("starting_after")) + 1);
    return ok({ object: "list", data: rest.slice(0, 2), has_more: rest.length > 2 });
}

export class StripeMock {
    readonly intents: Intent[] = [];
    readonly #refunds: Return[] = [];
    readonly #disputes: Return[] = [];
    /** The first request and response of each idempotency key. */
    readonly #keys = new Map<string, { body: string; response: Response; atMs: number }>();
    #nowMs = 0;
    requests = 0;
    /** What happens to the next requests that create an intent. */
    faults: Fault[] = [];
    /** Events that the test has yet to deliver. */
    readonly events: Stripe.Event[] = [];
    losesReplies = false;
    /** Why the bank declines. */
    declineCode = "insufficient_funds";
    /** Whether the search misses the intents of the last hour. */
    searchLags = false;
    /** Runs once, while the next request is in flight. */
    pause: { when: "before" | "after"; during: () => Promise<unknown> } | undefined;

    constructor(private readonly prefix: string) {}

    async connect(config: Stripe.StripeConfig = { maxNetworkRetries: 0 }): Promise<Stripe> {
        const server = createServer((request, response) => {
            void text(request).then(async (body) => {
                const { pause } = this;
                this.pause = undefined;
                if (pause?.when === "before") await pause.during();
                const [status, json] = this.#serve(
                    String(request.url),
                    body,
                    String(request.headers["idempotency-key"]),
                );
                if (pause?.when === "after") await pause.during();
                // The SDK would retry after a closed connection, so this is a proxy's timeout.
                const [sentStatus, sent] = this.losesReplies ? [504, ""] : [status, json];
                if (sentStatus === "reset") response.destroy();
                else response.writeHead(sentStatus, { connection: "close" }).end(sent);
            });
        });
        await once(server.listen(0, "127.0.0.1").unref(), "listening");
        const { port } = server.address() as AddressInfo;
        const options = { host: "127.0.0.1", port, protocol: "http", telemetry: false } as const;
        return new Stripe("sk_test_mock", { ...config, ...options });
    }

    pass(ms: number): void {
        this.#nowMs += ms;
        for (const [key, { atMs }] of this.#keys) {
            if (this.#nowMs - atMs >= DAY_MS) this.#keys.delete(key);
        }
    }

    /** What the buyer or the bank does. A final status stays. */
    advance(intent: Intent, status: Status): void {
        if (intent.status === "succeeded" || intent.status === "canceled") return;
        const error =
            intent.status === "requires_action"
                ? { code: "payment_intent_authentication_failure" }
                : { code: "card_declined", decline_code: this.declineCode };
        intent.last_payment_error = status === "requires_payment_method" ? error : undefined;
        intent.status = status;
        if (status === "succeeded") intent.amount_received = intent.amount;
        this.#emit(`payment_intent.${EVENTS[status] ?? status}`, intent);
    }

    /** By default, it refunds the rest. The intent stays `succeeded`. */
    refund(intent: Intent, amount = intent.amount - this.#refunded(intent)): Return {
        const { id: payment_intent, currency, metadata } = intent;
        const refund = { id: `re_${this.#refunds.length}`, payment_intent, status: "pending", amount, currency };
        this.#refunds.push(refund);
        this.#emit("charge.refunded", {
            payment_intent,
            amount: intent.amount,
            amount_captured: intent.amount,
            amount_refunded: this.#refunded(intent),
            refunded: this.#refunded(intent) === intent.amount,
            metadata,
        } satisfies Partial<Stripe.Charge>);
        return refund;
    }

    /** The money returns to the seller. */
    endRefund(refund: Return, status: "canceled" | "failed"): void {
        refund.status = status;
        this.#emit(status === "failed" ? "refund.failed" : "refund.updated", refund);
    }

    /** By default, the whole amount is disputed. */
    dispute({ id: payment_intent, amount, currency }: Intent, status: string, fields: DisputeFields = {}): Return {
        const dispute = { id: `du_${this.#disputes.length}`, payment_intent, status, amount, currency, ...fields };
        this.#disputes.push(dispute);
        const isClosed = ["lost", "warning_closed", "won"].includes(status);
        this.#emit(isClosed ? "charge.dispute.closed" : "charge.dispute.created", dispute);
        return dispute;
    }

    closeDispute(dispute: Return, status: "lost" | "won"): void {
        dispute.status = status;
        this.#emit("charge.dispute.closed", dispute);
    }

    #refunded({ id }: Intent): number {
        const own = this.#refunds.filter(({ payment_intent, status }) => payment_intent === id && status === "pending");
        return own.reduce((sum, { amount }) => sum + amount, 0);
    }

    #emit(type: string, object: object): void {
        const payload = JSON.stringify({ object: "event", type, data: { object } });
        const signature = Stripe.webhooks.generateTestHeaderString({ payload, secret: SECRET });
        this.events.push(Stripe.webhooks.constructEvent(payload, signature, SECRET));
    }

    #serve(url: string, body: string, key: string): Response {
        const [resource, id, action] = url.split(/[/?]/).slice(2);
        this.requests++;
        if (resource !== "payment_intents") return page(resource === "refunds" ? this.#refunds : this.#disputes, url);
        if (!id) {
            const fault = this.faults.shift();
            if (!fault) return this.#createOnce(body, key);
            const { status, executes, ...error } = fault;
            if (executes) this.#createOnce(body, key);
            return refusal(status, error);
        }
        if (id === "search") {
            const found = this.intents.filter(({ metadata }) => url.includes(metadata.attemptId));
            const indexedUntilMs = this.#nowMs - (this.searchLags ? HOUR_MS : 0);
            return ok({ data: found.filter(({ created }) => created * 1000 <= indexedUntilMs) });
        }
        const intent = this.intents.find((it) => it.id === id);
        if (!intent) return refusal(404, { code: "resource_missing" });
        if (action === "cancel") {
            if (!intent.status.startsWith("requires_"))
                return refusal(400, { code: "payment_intent_unexpected_state" });
            this.advance(intent, "canceled");
        }
        return ok(intent);
    }

    #createOnce(body: string, key: string): Response {
        const form = new URLSearchParams(body);
        const first = this.#keys.get(key) ?? { body, response: this.#create(form), atMs: this.#nowMs };
        this.#keys.set(key, first);
        return first.body === body ? first.response : refusal(400, { type: "idempotency_error" });
    }

    #create(form: URLSearchParams): Response {
        const [card, amount] = [String(form.get("payment_method")), Number(form.get("amount"))];
        if (amount < AMOUNT_MIN) return refusal(400, { code: "amount_too_small", param: "amount" });
        const status = CARDS[card];
        if (!status) return refusal(400, { code: "resource_missing", param: "payment_method" });
        const id = `pi_${this.prefix}_${this.intents.length}`;
        const intent: Intent = {
            id,
            status: "requires_confirmation",
            payment_method: card,
            client_secret: `${id}_secret`,
            created: this.#nowMs / 1000,
            amount,
            amount_received: 0,
            currency: String(form.get("currency")),
            metadata: {
                order: String(form.get("metadata[order]")),
                attemptId: String(form.get("metadata[attemptId]")),
            },
        };
        this.intents.push(intent);
        this.advance(intent, status);
        if (status !== "requires_payment_method") return ok(intent);
        return refusal(402, { type: "card_error", ...intent.last_payment_error, payment_intent: intent });
    }
}
