// Dead letters, each with the commands that the ledger accepts for it.

import { get } from "./api.js";
import { caseCard, command } from "./commands.js";
import { badge, facts, itemName, link, make, name, note, number, time } from "./elements.js";
import { more } from "./loading.js";

/** @import { Child, Delivery } from "./types.js" */

const PAGE_DEAD_LETTERS = "5";

/** @type {(row: Delivery, isDebt: boolean) => Element[]} */
const commands = ({ delivery_id, delivery, retry }, isDebt) => {
    /** @type {(purpose: string, options?: Record<string, string>) => Element} */
    const send = (purpose, options) => command(purpose, ["outbox", "retry", delivery_id], options);
    /** @type {(purpose: string) => Element} */
    const close = (purpose) => command(purpose, ["outbox", "discard", delivery_id], { reason: "" });
    switch (retry) {
        case "grant_first":
            return [note("Its grant is a dead letter too. Resolve that one first.")];
        case "taken_back":
            return [close("It was refunded or reversed since, so the player must not get it. Close it:")];
        case "needs_wallet":
            return [
                close(
                    "A target cannot apply a partly refunded purchase. Correct the balance there, and close it:",
                ),
            ];
        case "needs_reason":
            return [
                send("Its grant was discarded. If the player got it, and it was not taken back, take it:", {
                    reason: "",
                }),
                close("Otherwise close it:"),
            ];
    }
    const reversed =
        retry === "with_reversal"
            ? [note("It was reversed since. If you send it, its reversal follows.")]
            : [];
    if (delivery.outcome === "unknown") {
        return [
            ...reversed,
            send("If the target did not apply it, send it again:", { reason: "" }),
            close("If the target applied it, or never should, close it:"),
        ];
    }
    return [
        ...reversed,
        send(isDebt ? "When the player can pay, collect it:" : "Once the cause is fixed, send it again:"),
        close(isDebt ? "Or forgive it:" : "If the player must not get it, close it:"),
    ];
};

/** @type {(row: Delivery) => Element} */
const deadLetterCard = (row) => {
    const { receipt, reversal, owed, delivery } = row;
    const isDebt = (reversal !== null) !== receipt.amount.startsWith("-");
    const isInDoubt = delivery.outcome === "unknown";
    const amount = number(owed?.[0]?.amount ?? receipt.amount.replace("-", ""));
    const outcome = isInDoubt ? badge("may be applied", "waits") : badge("not applied", "bad");
    const subject = [
        make("h3", {}, `${isDebt ? "Take back" : "Give"} ${amount} `, itemName(receipt.item), " ", outcome),
        facts({
            Player: link("player", receipt.player_id),
            Event: name(receipt.reward_event_id),
            "Source key": receipt.source_key && link("purchase", receipt.source_key),
            Since: delivery.at_ms && `${time(delivery.at_ms)} UTC`,
            Cause: name(delivery.note),
        }),
    ];
    return caseCard(subject, commands(row, isDebt));
};

/** @type {(after?: string) => Promise<Child[]>} */
export const deadLetters = async (after) => {
    const query = { retries: "true", limit: PAGE_DEAD_LETTERS, ...(after && { after }) };
    const { deliveries, next } = await get("outbox", query);
    if (next !== null) return [...deliveries.map(deadLetterCard), more("Show more", () => deadLetters(next))];
    return deliveries.length > 0 ? deliveries.map(deadLetterCard) : [note(after ? "No more." : "None.")];
};

/**
 * The card of one dead letter, unless it was resolved meanwhile.
 * @type {(id: string) => Promise<Child>}
 */
export const deadLetter = async (id) => {
    const query = { retries: "true", limit: "1", after: String(BigInt(id) - 1n) };
    const [row] = (await get("outbox", query)).deliveries;
    return row?.delivery_id === id && deadLetterCard(row);
};
