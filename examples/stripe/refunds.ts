// Stripe's refunds and disputes.

import type { CheckoutCalls, Ledger } from "fence-client";
import type Stripe from "stripe";

import { type Purchase, reconcile, type Refunded } from "./purchases.js";

const BUYER = "SELECT player FROM orders WHERE id = $1";

/** What the checkout grants, and a refund takes back. An order's id could have a space, which an event id cannot. */
export function purchaseOf(player: string, intent: string): Purchase {
    return { player, event: `purchase:${intent}`, sourceKey: intent, items: { gold: 500 } };
}

/** Ignores an event that is not about a refund or a dispute. */
export async function handleRefund(
    ledger: Ledger,
    checkout: CheckoutCalls,
    stripe: Stripe,
    event: Stripe.Event,
): Promise<void> {
    const intent = await affectedIntent(stripe, event);
    if (!intent) return;
    const { order, attemptId } = intent.metadata;
    const buyer = (await ledger.withoutLease((tx) => tx.query<{ player: string }>(BUYER, [order]))).at(0);
    if (!buyer) {
        // Another environment can share the Stripe account.
        if (!(await checkout.attempts(order)).some((attempt) => attempt.attemptId === attemptId)) return;
        throw new Error(`the order ${order} of ${intent.id} is missing, so its refund cannot be applied`);
    }
    await reconcile(ledger, purchaseOf(buyer.player, intent.id), () => refundedOf(stripe, intent));
}

/** The paid intent whose refunds or disputes the event is about, if this gateway has created it. */
async function affectedIntent(stripe: Stripe, event: Stripe.Event): Promise<Stripe.PaymentIntent | null> {
    if (!/^(charge\.refund|charge\.dispute\.|refund\.)/.test(event.type)) return null;
    const { payment_intent: id } = event.data.object as Stripe.Charge | Stripe.Dispute | Stripe.Refund;
    if (typeof id !== "string") return null;
    const intent = await stripe.paymentIntents.retrieve(id);
    return intent.metadata.attemptId && intent.status === "succeeded" ? intent : null;
}

/**
 * Stripe takes the money when a dispute opens, and returns it if the shop wins. An inquiry, whose status starts with `warning_`,
 * takes none. Stripe prevents a dispute either by blocking it, or by a resolution, which refunds the buyer.
 */
function takesMoney({ status, payment_method_details: details }: Stripe.Dispute): boolean {
    if (status === "prevented") return details?.card?.case_type === "resolution";
    return status === "needs_response" || status === "under_review" || status === "lost";
}

/** What refunds and disputes have taken from the shop by now. */
async function refundedOf(stripe: Stripe, intent: Stripe.PaymentIntent): Promise<Refunded> {
    const { id: payment_intent, amount_received: price, currency } = intent;
    let refunded = 0;
    for await (const { status, amount } of stripe.refunds.list({ payment_intent })) {
        if (status !== "canceled" && status !== "failed") refunded += amount;
    }
    for await (const dispute of stripe.disputes.list({ payment_intent })) {
        // An amount in another currency is no share of the price.
        if (takesMoney(dispute)) refunded += dispute.currency === currency ? dispute.amount : price;
    }
    return { refunded: Math.min(refunded, price), price };
}
