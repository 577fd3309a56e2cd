// Payment attempts: those of an order, and the unfinished ones.

import { get, unless } from "./api.js";
import { caseCard, command } from "./commands.js";
import { badge, facts, link, make, name, note, number, time } from "./elements.js";
import { loading, more } from "./loading.js";

/** @import { Child, Payment, View } from "./types.js" */

const CARDS_AT_ONCE = 5;

const MEANINGS = new Map([
    ["approved", "Charged and recorded."],
    ["failed", "Not charged, or refunded in full."],
    ["pending", "The gateway waits for the buyer or a bank."],
    ["unknown", "It may have been charged. The checkout will look it up."],
    ["expired", "It may have been charged, and is too old to send again."],
    ["mismatched", "The gateway charged another amount."],
    ["unrecorded", "Charged, but the order is not yet fulfilled."],
    ["closed", "Charged, and never to be fulfilled."],
    ["contradicted", "Reported as both approved and failed, or charged twice or with another amount."],
]);

/** @type {(payment: Payment) => Element[]} */
const commands = ({ state, attempt, blocked_by }) => {
    const { reference, recording, extra_charges } = attempt.details ?? {};
    const ids = { order: attempt.order_id, attempt: attempt.attempt_id };
    /** @type {(purpose: string, as: string) => Element} */
    const resolve = (purpose, as) => {
        const needsReference = as === "approved" && !reference;
        return command(purpose, ["resolve"], {
            ...ids,
            as,
            ...(needsReference && { reference: "" }),
            reason: "",
        });
    };
    if (state === "unrecorded") {
        return [
            note(
                "The checkout fulfills it at its next run. If that keeps failing, fix the error in the game's log.",
            ),
            resolve("Only if it can never be fulfilled, refund it, and close it for good:", "closed"),
        ];
    }
    if (blocked_by) {
        const purpose =
            `The order has another attempt, ${blocked_by}. ` +
            "Refund what this one has charged unless you already have, and fail it:";
        return [resolve(purpose, "failed")];
    }
    const approve = resolve(
        extra_charges
            ? `If you accept the amount of ${reference}, keep that charge, refund ${extra_charges.join(", ")} ` +
                  "unless you already have, and approve the attempt:"
            : "If the gateway has charged it, and you accept the amount, approve it:",
        "approved",
    );
    if (attempt.status === "approved" && extra_charges) return [approve];
    const failure =
        attempt.status === "approved" && recording !== "due"
            ? "Only if it was never charged, fail it. The player keeps any items until you void the purchase, and the"
            : "If it was not charged, or you have refunded all of its charges, fail it. The";
    return [approve, resolve(`${failure} order can be charged again:`, "failed")];
};

/**
 * Links a gateway's reference if it is also a source key.
 * @type {(reference: string) => Promise<Element>}
 */
const referenceLink = async (reference) => {
    const found = await unless("bad-field", get("purchases/-", { source_key: reference }));
    return found?.purchases.length ? link("purchase", reference) : name(reference);
};

/** @type {(payment: Payment) => Promise<Element>} */
const paymentCard = async (payment) => {
    const { state, needs_operator, attempt } = payment;
    const { gateway, reference, charged_amount, closed_reason, extra_charges } = attempt.details ?? {};
    // The ledger does not know whether an amount in usd counts dollars or cents.
    const amount = (/** @type {string} */ it) => `${number(it)} in the gateway's unit, such as cents`;
    const reason = closed_reason ?? attempt.finding?.reason;
    const color = needs_operator ? "bad" : state === "approved" ? "good" : "waits";
    const subject = [
        make("h3", {}, "Attempt ", name(attempt.attempt_id), " ", badge(state, color)),
        note(MEANINGS.get(state)),
        facts({
            Order: link("order", attempt.order_id),
            Amount: amount(attempt.amount),
            Charged: charged_amount && amount(charged_amount),
            Currency: attempt.currency && name(attempt.currency),
            Started: `${time(attempt.started_at_ms)} UTC`,
            Gateway: gateway,
            Reference: reference && (await referenceLink(reference)),
            "Also charged as": extra_charges && name(extra_charges.join(", ")),
            Message: attempt.finding?.note && name(attempt.finding.note),
            Reason: reason && name(reason),
        }),
    ];
    return caseCard(subject, needs_operator ? commands(payment) : []);
};

/** @type {(payments: Payment[]) => Promise<Child[]>} */
const someCards = async (payments) => {
    const rest = payments.slice(CARDS_AT_ONCE);
    return [
        ...(await Promise.all(payments.slice(0, CARDS_AT_ONCE).map(paymentCard))),
        rest.length > 0 && more(`Show more (${rest.length} left)`, () => someCards(rest)),
    ];
};

/** @type {() => Promise<Child[]>} */
export const unfinishedPayments = async () => {
    const { attempts, others, unlisted } = await get("payment-states");
    const omitted = BigInt(unlisted) - BigInt(others.length);
    // A fresh approval is unrecorded for a moment, which is no reason to close it.
    const showOthers = async () => [
        note("These need no operator yet:"),
        ...(await someCards(others.map((it) => ({ ...it, needs_operator: false })))),
    ];
    return [
        note(attempts.length > 0 ? "These need an operator:" : "None needs an operator."),
        ...(await someCards(attempts)),
        others.length > 0 && more(`Show other unfinished payments (${others.length})`, showOthers),
        omitted > 0n && note(`Newer unfinished payments that are not listed: ${number(omitted)}.`),
    ];
};

/** @type {(order: string) => View} */
export const orderView = (order) => {
    const content = loading(async () => {
        const { attempts } = await get("payment-states", { order_id: order });
        return attempts.length > 0
            ? Promise.all(attempts.map(paymentCard))
            : [note("This order has no payment attempt.")];
    });
    return { kind: "Order", id: order, content: [content] };
};
