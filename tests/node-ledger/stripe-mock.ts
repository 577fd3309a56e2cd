// A loopback model of Stripe's PaymentIntents, written from its documentation. No live gateway was used.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

import Stripe from "stripe";

type Status = Stripe.PaymentIntent.Status;
type Response = [status: number, body: string];

export interface Intent {
    id: string;
    status: Status;
    amount: number;
    amount_received: number;
    metadata: { order: string; attemptId: string };
}

const SECRET = "whsec_test";
const CARDS: Partial<Record<string, Status>> = {
    visa: "succeeded",
    declined: "requires_payment_method",
    challenge: "requires_action",
    debit: "processing",
};
const EVENTS: Partial<Record<Status, string>> = { requires_payment_method: "payment_failed" };

const ok = (body: unknown): Response => [200, JSON.stringify(body)];
const refusal = (status: number, error: object): Response => [
    status,
    JSON.stringify({ error: { type: "invalid_request_error", ...error } }),
];

export class StripeMock {
    readonly intents: Intent[] = [];
    /** The first request and response of each idempotency key. Deleting one expires it. */
    readonly keys = new Map<string, { body: string; response: Response }>();
    /** Events that the test has yet to deliver. */
    readonly events: Stripe.Event[] = [];
    losesReplies = false;
    searchLags = false;
    /** Runs once, while the next request is in flight. */
    pause: { when: "before" | "after"; during: () => Promise<unknown> } | undefined;

    constructor(private readonly prefix: string) {}

    async connect(): Promise<Stripe> {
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
                response.writeHead(sentStatus, { connection: "close" }).end(sent);
            });
        });
        await once(server.listen(0, "127.0.0.1").unref(), "listening");
        const { port } = server.address() as AddressInfo;
        const options = { host: "127.0.0.1", port, protocol: "http", maxNetworkRetries: 0, telemetry: false } as const;
        return new Stripe("sk_test_mock", options);
    }

    /** What the buyer or the bank does. A final status stays. */
    advance(intent: Intent, status: Status): void {
        if (intent.status === "succeeded" || intent.status === "canceled") return;
        intent.status = status;
        if (status === "succeeded") intent.amount_received = intent.amount;
        this.#emit(`payment_intent.${EVENTS[status] ?? status}`, intent);
    }

    refund(intent: Intent): void {
        this.#emit("charge.refunded", { payment_intent: intent.id, refunded: true });
    }

    #emit(type: string, object: object): void {
        const payload = JSON.stringify({ object: "event", type, data: { object } });
        const signature = Stripe.webhooks.generateTestHeaderString({ payload, secret: SECRET });
        this.events.push(Stripe.webhooks.constructEvent(payload, signature, SECRET));
    }

    #serve(url: string, body: string, key: string): Response {
        const [id, action] = url.split(/[/?]/).slice(3);
        if (!id) {
            const first = this.keys.get(key) ?? { body, response: this.#create(new URLSearchParams(body)) };
            this.keys.set(key, first);
            return first.body === body ? first.response : refusal(400, { type: "idempotency_error" });
        }
        if (id === "search") {
            const found = this.intents.filter(({ metadata }) => url.includes(metadata.attemptId));
            return ok({ data: this.searchLags ? [] : found });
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

    #create(form: URLSearchParams): Response {
        const status = CARDS[String(form.get("payment_method"))];
        if (!status) return refusal(400, { code: "resource_missing", param: "payment_method" });
        const intent: Intent = {
            id: `pi_${this.prefix}_${this.intents.length}`,
            status: "requires_confirmation",
            amount: Number(form.get("amount")),
            amount_received: 0,
            metadata: {
                order: String(form.get("metadata[order]")),
                attemptId: String(form.get("metadata[attemptId]")),
            },
        };
        this.intents.push(intent);
        this.advance(intent, status);
        if (status !== "requires_payment_method") return ok(intent);
        return refusal(402, { type: "card_error", code: "card_declined", payment_intent: intent });
    }
}
