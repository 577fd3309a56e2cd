// Payment attempts: those of an order, and those that need an operator.

import { get } from "./api.js";
import { caseCard, paymentCommands } from "./commands.js";
import { badge, facts, link, make, name, note, number, time } from "./elements.js";
import { loading, more } from "./loading.js";

/** @import { Child, Payment, View } from "./types.js" */

const CARDS_AT_ONCE = 5;

const MEANINGS = new Map([
    ["approved", "Charged and recorded."],
    ["failed", "Not charged."],
    ["pending", "The gateway waits for the buyer or a bank."],
    ["unknown", "It may have been charged. The checkout will look it up."],
    ["expired", "It may have been charged, and is too old to send again."],
    ["mismatched", "The gateway charged another amount."],
    ["unrecorded", "Charged, but the order is not yet fulfilled."],
    ["closed", "Charged, and never to be fulfilled."],
    ["contradicted", "Reported as both approved and failed, or charged twice."],
]);

/** @type {(payment: Payment) => Element} */
const paymentCard = (payment) => {
    const { state, needs_operator, attempt } = payment;
    const { gateway, reference, charged_amount, closed_reason, extra_charges } = attempt.details ?? {};
    const money = (/** @type {string} */ amount) =>
        make("span", {}, `${number(amount)} `, name(attempt.currency));
    const reason = closed_reason ?? attempt.finding?.reason;
    const color = needs_operator ? "bad" : state === "approved" ? "good" : "waits";
    const subject = [
        make("h3", {}, money(attempt.amount), " ", badge(state, color)),
        note(MEANINGS.get(state)),
        facts({
            Order: link("order", attempt.order_id),
            Attempt: name(attempt.attempt_id),
            Started: `${time(attempt.started_at_ms)} UTC`,
            Gateway: gateway,
            Reference: reference && link("search", reference),
            Charged: charged_amount && money(charged_amount),
            "Also charged as": extra_charges && name(extra_charges.join(", ")),
            Message: attempt.finding?.note && name(attempt.finding.note),
            Reason: reason && name(reason),
        }),
    ];
    return caseCard(subject, needs_operator ? paymentCommands(payment) : []);
};

/** @type {(payments: Payment[]) => Child[]} */
const someCards = (payments) => {
    const rest = payments.slice(CARDS_AT_ONCE);
    return [
        ...payments.slice(0, CARDS_AT_ONCE).map(paymentCard),
        rest.length > 0 && more(`Show more (${rest.length} left)`, async () => someCards(rest)),
    ];
};

/** @type {() => Promise<Child[]>} */
export const paymentProblems = async () => {
    const { attempts, unlisted } = await get("payment-states");
    return [
        ...(attempts.length > 0 ? someCards(attempts) : [note("None.")]),
        unlisted !== "0" && note(`Other unfinished payments: ${number(unlisted)}.`),
    ];
};

/** @type {(order: string) => View} */
export const orderView = (order) => {
    const content = loading(async () => {
        const { attempts } = await get("payment-states", { order_id: order });
        return attempts.length > 0 ? attempts.map(paymentCard) : [note("This order has no payment attempt.")];
    });
    return { kind: "Order", id: order, content: [content] };
};
