// A purchase, with its refunds and what is still owed.

import { get } from "./api.js";
import { caseCard } from "./commands.js";
import { deadLetter } from "./dead-letters.js";
import { badge, facts, link, make, name, note } from "./elements.js";
import { entryTable } from "./entries.js";
import { loading, section } from "./loading.js";

/** @import { Entry, Purchase, View } from "./types.js" */

/** Whether the entry still has to reach the balance. */
const isOpen = (/** @type {Entry} */ { unapplied, in_doubt, discarded }) =>
    unapplied.length + in_doubt.length > discarded.length;

/** @type {(purchase: Purchase) => Element} */
const status = ({ voided, player_id, entries }) => {
    if (voided) return badge(player_id === null ? "voided before any grant" : "refunded", "bad");
    const grants = entries.filter((entry) => entry.kind === "grant");
    if (grants.some(isOpen)) return badge("delivery not confirmed", "bad");
    if (grants.some((grant) => grant.in_doubt.length > 0)) return badge("discarded, may be applied", "waits");
    if (grants.some((grant) => grant.discarded.length > 0)) return badge("delivery discarded", "waits");
    if (grants.length < entries.length) return badge("has refunds", "waits");
    return badge("granted", "good");
};

/** @type {(purchase: Purchase) => Promise<Element>} */
const purchaseSection = async (purchase) => {
    const isPending = purchase.entries.some((entry) => entry.kind !== "grant" && isOpen(entry));
    const summary = facts({
        "Source key": name(purchase.source_key),
        Status: status(purchase),
        Player: purchase.player_id !== null && link("player", purchase.player_id),
        Reason: purchase.void_reason !== null && name(purchase.void_reason),
        Owed:
            purchase.owed.length === 0 &&
            (isPending ? "a refund whose delivery is not confirmed" : "nothing"),
    });
    const owed = await Promise.all(purchase.owed.map((it) => deadLetter(it.delivery_id)));
    return make(
        "article",
        {},
        caseCard([summary], []),
        owed.length > 0 && section("Still owed", ...owed),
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
            ...(await Promise.all(purchases.map(purchaseSection))),
        ];
    });
    return { kind: "Purchase", id: key, content: [content] };
};
