// A purchase, with its refunds and what is still owed.

import { get } from "./api.js";
import { caseCard, deliveryCommands } from "./commands.js";
import { badge, facts, itemName, link, make, name, note, number } from "./elements.js";
import { entryTable } from "./entries.js";
import { loading, section } from "./loading.js";

/** @import { Entry, Owed, Purchase, View } from "./types.js" */

/** @type {(purchase: Purchase) => Element} */
const status = ({ voided, player_id, entries }) => {
    if (voided) return badge(player_id === null ? "voided before any grant" : "refunded", "bad");
    const grants = entries.filter((entry) => entry.kind === "grant");
    const isUndelivered = grants.some((grant) => grant.unapplied.length + grant.in_doubt.length > 0);
    if (isUndelivered) return badge("delivery not confirmed", "bad");
    if (grants.length < entries.length) return badge("has refunds", "waits");
    return badge("granted", "good");
};

/** @type {(owed: Owed, entries: Entry[]) => Element} */
const owedCard = ({ delivery_id, item, amount, problem }, entries) => {
    const isInDoubt = entries.some((entry) => entry.kind !== "grant" && entry.in_doubt.includes(item));
    const heading = make("h3", {}, `${number(amount)} `, itemName(item));
    return caseCard(
        [heading, facts({ "Dead letter": delivery_id, Cause: name(problem) })],
        deliveryCommands(delivery_id, { isDebt: true, isInDoubt }),
    );
};

/** @type {(purchase: Purchase) => Element} */
const purchaseSection = (purchase) => {
    const summary = facts({
        "Source key": name(purchase.source_key),
        Status: status(purchase),
        Player: purchase.player_id !== null && link("player", purchase.player_id),
        Reason: purchase.void_reason !== null && name(purchase.void_reason),
        Owed: purchase.owed.length === 0 && "nothing",
    });
    return make(
        "article",
        {},
        caseCard([summary], []),
        purchase.owed.length > 0 &&
            section("Still owed", ...purchase.owed.map((it) => owedCard(it, purchase.entries))),
        purchase.entries.length > 0 && section("Grant and refunds", entryTable(purchase.entries)),
    );
};

/** @type {(key: string) => View} */
export const purchaseView = (key) => {
    const content = loading(async () => {
        const { purchases } = await get("purchases/-", { source_key: key });
        if (purchases.length === 0) return [note("Nothing was granted or voided under this source key.")];
        return [
            purchases.length > 1 &&
                note("It was granted again under numbered keys. The last one is in force."),
            ...purchases.map(purchaseSection),
        ];
    });
    return { kind: "Purchase", id: key, content: [content] };
};
