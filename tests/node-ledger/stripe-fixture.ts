// The shop of examples/stripe, on Stripe's SDK and a mock.

import { after, test } from "node:test";

import { type AttemptState, type CheckoutCalls, type CheckoutReport, FenceClient, Ledger } from "fence-client";
import type Stripe from "stripe";

import { newId, PATIENT, servers } from "./fixture.js";
import { createGame } from "./game.js";
import { createCheckout, handleWebhook } from "./shop.js";
import { DAY_MS, StripeMock } from "./stripe-mock.js";

export const game = await createGame();
/** Each lost reply would print a warning. */
export const client = await FenceClient.connect(servers, { ...PATIENT, onWarning: () => undefined });
export const ledger = new Ledger(client, game.url);
after(() => client.close());

// A grant is idempotent, and would hide a second run of `record`.
await game.pool.query(`
    CREATE TABLE orders (id text PRIMARY KEY, player text, amount bigint, paid boolean DEFAULT false, records int DEFAULT 0);
    CREATE FUNCTION count_record() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.records := OLD.records + 1; RETURN NEW; END';
    CREATE TRIGGER counted BEFORE UPDATE OF paid ON orders FOR EACH ROW WHEN (NEW.paid) EXECUTE FUNCTION count_record()`);

/** One order, whose player has the same id, with a gateway of its own. */
export class Sale {
    /** The attempt id of each charge at another gateway. */
    readonly otherCharges: string[] = [];

    private constructor(
        readonly order: string,
        readonly mock: StripeMock,
        readonly stripe: Stripe,
        readonly checkout: CheckoutCalls,
    ) {}

    static async open(order = newId()): Promise<Sale> {
        const mock = new StripeMock(order);
        const stripe = await mock.connect();
        const sale = new Sale(order, mock, stripe, createCheckout(ledger, stripe));
        await sale.query("INSERT INTO orders VALUES ($1, $1, 4900)");
        return sale;
    }

    submit(card: string): Promise<CheckoutReport> {
        return this.checkout.pay({ order: this.order, data: card });
    }

    async pay(card: string): Promise<string> {
        return (await this.submit(card)).outcome;
    }

    async deliver(events = this.mock.events.splice(0).reverse()): Promise<void> {
        for (const event of events) await handleWebhook(ledger, this.checkout, this.stripe, event);
    }

    async sweep(): Promise<string | undefined> {
        return (await this.checkout.finishAbandoned(0)).find(({ attempt }) => attempt.order === this.order)?.outcome;
    }

    async pass(ms: number): Promise<void> {
        this.mock.pass(ms);
        await this.query(`UPDATE ledger.payment_attempt
            SET started_at_ms = started_at_ms - ${ms}, resend_until_ms = resend_until_ms - ${ms} WHERE order_id = $1`);
    }

    passADay(): Promise<void> {
        return this.pass(DAY_MS);
    }

    async states(): Promise<AttemptState[]> {
        return (await this.checkout.attempts(this.order)).map(({ state }) => state);
    }

    async isListed(): Promise<boolean> {
        return (await ledger.openPayments()).some(({ order }) => order === this.order);
    }

    async counts(): Promise<{ charges: number; records: number }> {
        const [{ records }] = await this.query("SELECT records FROM orders WHERE id = $1");
        const charges = this.mock.intents.filter(({ status }) => status === "succeeded").length;
        return { charges: charges + this.otherCharges.length, records: Number(records) };
    }

    async query(text: string): Promise<Record<string, unknown>[]> {
        return (await game.pool.query<Record<string, unknown>>(text, [this.order])).rows;
    }

    /** Keeps later sweeps from sending this order to another sale's gateway. */
    async end(): Promise<void> {
        await this.query("DELETE FROM ledger.payment_attempt WHERE order_id = $1");
    }
}

export function withSale(name: string, body: (sale: Sale) => Promise<void>): void {
    test(name, async (t) => {
        const sale = await Sale.open();
        t.after(() => sale.end());
        await body(sale);
    });
}
