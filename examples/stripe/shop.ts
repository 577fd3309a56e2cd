// Sells gold through Stripe. The ledger needs kept balances or a wallet function that takes spends, and this table:
// CREATE TABLE orders (id text PRIMARY KEY, player text NOT NULL, amount bigint NOT NULL, paid boolean NOT NULL DEFAULT false);
//
// Subscribe the webhook to `payment_intent.*`, `refund.*`, `charge.refunded` and `charge.dispute.*`.

import type { CheckoutCalls, Ledger, Price } from "fence-client";
import type Stripe from "stripe";

import { handleRefund, purchaseOf } from "./refunds.js";
import { stripeGateway } from "./stripe-gateway.js";

const PRICE = "SELECT 'usd' AS currency, amount FROM orders WHERE id = $1 AND NOT paid";
const MARK_PAID = "UPDATE orders SET paid = true WHERE id = $1 RETURNING player";

/** Pay with `checkout.pay({ order, data: paymentMethodId })`, and call `checkout.finishAbandoned()` every few minutes. */
export function createCheckout(ledger: Ledger, stripe: Stripe): CheckoutCalls {
    return ledger.checkout({
        gateway: stripeGateway(stripe),
        price: async (tx, order) => (await tx.query<Price>(PRICE, [order])).at(0),
        async record(tx, { order, reference }) {
            if (!reference) throw new Error("a refund will need the id of the PaymentIntent");
            const [{ player }] = await tx.query<{ player: string }>(MARK_PAID, [order]);
            await tx.grant(purchaseOf(player, reference));
        },
    });
}

/** Takes the result of `stripe.webhooks.constructEvent`. If it throws, respond with an error, so that Stripe retries. */
export async function handleWebhook(
    ledger: Ledger,
    checkout: CheckoutCalls,
    stripe: Stripe,
    event: Stripe.Event,
): Promise<void> {
    if (!event.type.startsWith("payment_intent.")) return handleRefund(ledger, checkout, stripe, event);
    const { id: reference, metadata } = event.data.object as Stripe.PaymentIntent;
    if (metadata.attemptId) await checkout.notify({ order: metadata.order, attemptId: metadata.attemptId, reference });
}
