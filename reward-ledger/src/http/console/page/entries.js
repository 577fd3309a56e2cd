// The table of entries, in a player's history and in a purchase.

import { badge, itemName, link, make, name, note, number, signed, time } from "./elements.js";

/** @import { Entry } from "./types.js" */

const KINDS = new Map([
    ["grant", "Grant"],
    ["spend", "Spend"],
    ["partial_refund", "Partial refund"],
    ["reversal", "Reversal"],
    ["spend_reversal", "Spend reversed"],
]);

/** The name of an entry's kind, as a seller would say it. */
export const kindName = (/** @type {Entry} */ { kind, source_key }) => {
    if (source_key !== null && kind === "grant") return "Purchase";
    if (source_key !== null && kind === "reversal") return "Refund";
    return KINDS.get(kind) ?? kind;
};

/** @type {(pairs: [string, string][]) => Element | false} */
const metadata = (pairs) =>
    pairs.length > 0 &&
    note(...pairs.flatMap(([key, value], at) => [at > 0 && ", ", name(key), ": ", name(value)]));

/** @type {(entry: Entry) => Element} */
const details = (entry) =>
    make(
        "td",
        {},
        name(entry.reward_event_id),
        entry.source_key !== null && note("Source key: ", link("purchase", entry.source_key)),
        entry.reason !== null && note("Reason: ", name(entry.reason)),
        metadata(Object.entries(entry.metadata)),
    );

/**
 * What became of an item that is not known to have reached the balance.
 * @type {(entry: Entry, item: string) => string | false}
 */
const fate = ({ discarded, in_doubt, unapplied }, item) => {
    if (discarded.includes(item)) return in_doubt.includes(item) ? "discarded, may be applied" : "discarded";
    return (in_doubt.includes(item) && "may be applied") || (unapplied.includes(item) && "not applied");
};

/** @type {(entry: Entry, item: string, amount: string) => Element} */
const change = (entry, item, amount) => {
    const label = fate(entry, item);
    return make(
        "div",
        {},
        label && make("span", {}, badge(label, "waits"), " "),
        make("span", { "data-state": amount.startsWith("-") ? "bad" : "good" }, signed(amount)),
        " ",
        itemName(item),
    );
};

/** @type {(item: string, amount: string) => Element} */
const balance = (item, amount) => make("div", {}, number(amount), " ", itemName(item));

/** @type {(entry: Entry) => Element} */
const entryRow = (entry) =>
    make(
        "tr",
        {},
        make("td", {}, time(entry.recorded_at_ms)),
        make("td", {}, kindName(entry)),
        details(entry),
        make(
            "td",
            { class: "number", "data-says": "Change" },
            ...Object.entries(entry.items).map(([item, amount]) => change(entry, item, amount)),
        ),
        entry.balances &&
            make(
                "td",
                { class: "number", "data-says": "Balance after" },
                ...Object.entries(entry.balances).map(([item, amount]) => balance(item, amount)),
            ),
    );

/** @type {(entries: Entry[]) => Element} */
export const entryTable = (entries) => {
    const numbers = entries.some((entry) => entry.balances) ? ["Change", "Balance after"] : ["Change"];
    const headings = [
        ...["Time (UTC)", "Kind", "Event"].map((text) => make("th", { scope: "col" }, text)),
        ...numbers.map((text) => make("th", { scope: "col", class: "number" }, text)),
    ];
    const head = make("thead", {}, make("tr", {}, ...headings));
    return make("table", {}, head, make("tbody", {}, ...entries.map(entryRow)));
};
