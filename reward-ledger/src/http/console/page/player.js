// A player's balances and history.

import { get, post, unless } from "./api.js";
import { stepChart } from "./charts.js";
import { address, field, fill, filterForm, itemName, make, note, number, time } from "./elements.js";
import { entryTable, kindName } from "./entries.js";
import { loading, more, section } from "./loading.js";

/** @import { Child, Entry, View } from "./types.js" */

const PAGE_ENTRIES = "50";

/** @type {(item: string, entries: Entry[]) => Child} */
const balanceChart = (item, entries) => {
    const steps = entries.toReversed().flatMap((entry) => {
        const after = new Map(Object.entries(entry.balances ?? {})).get(item);
        if (after === undefined) return [];
        const at = time(entry.recorded_at_ms);
        const tip = `${at}, ${kindName(entry)}: ${number(after)} left`;
        return { value: BigInt(after), label: at.slice(0, 10), tip };
    });
    return steps.length > 0 && stepChart(`The balance of ${item} after each loaded entry`, steps);
};

/** @type {(player: string, item: string, amount: string, entries: Entry[]) => Element} */
const balanceCard = (player, item, amount, entries) =>
    make(
        "div",
        {},
        make("a", { href: address({ player, item }), title: "Show only this item" }, itemName(item)),
        make("strong", amount.startsWith("-") ? { "data-state": "bad" } : {}, number(amount)),
        balanceChart(item, entries),
    );

/** @type {(day: string | null, clock: string) => string | undefined} */
const unixMs = (day, clock) => {
    if (!day) return undefined;
    const parsed = Date.parse(`${day}T${clock}Z`);
    if (!(parsed >= 0) || !time(parsed).startsWith(day))
        throw new Error(`${day} is not a day such as 2026-12-31`);
    return String(parsed);
};

/**
 * Loads the history page by page, and passes all entries so far to `show`.
 * @type {(player: string, filter: URLSearchParams, show: (entries: Entry[]) => void) => Element}
 */
const history = (player, filter, show) => {
    /** @type {(newer: Entry[], after?: unknown) => Promise<Child[]>} */
    const load = async (newer, after) => {
        const page = await post("statements", {
            player_id: player,
            item: filter.get("item") ?? undefined,
            from_ms: unixMs(filter.get("from"), "00:00:00.000"),
            to_ms: unixMs(filter.get("to"), "23:59:59.999"),
            limit: PAGE_ENTRIES,
            after,
        });
        // A filter can skip a whole page.
        if (page.entries.length === 0 && page.next !== null) return load(newer, page.next);
        const entries = [...newer, ...page.entries];
        show(entries);
        if (page.next !== null) return [more("Load older entries", () => load(entries, page.next))];
        const older = entries.length > 0 ? "older " : "";
        return [
            note(
                filter.size > 1
                    ? `No ${older}entry matches this filter.`
                    : `This player has no ${older}entries.`,
            ),
        ];
    };
    return loading(() => load([]));
};

/** @type {(player: string, filter: URLSearchParams) => View} */
export const playerView = (player, filter) => {
    const [cards, table] = [make("div", { class: "figures" }), make("div")];
    /** @type {{ amounts: [string, string][], entries: Entry[] }} */
    const loaded = { amounts: [], entries: [] };
    const drawCards = () => {
        const shown = loaded.amounts.filter(([item]) => item === (filter.get("item") ?? item));
        return fill(
            cards,
            shown.map(([item, amount]) => balanceCard(player, item, amount, loaded.entries)),
        );
    };
    const show = (/** @type {[string, string][]} */ amounts) => {
        loaded.amounts = amounts;
        return [amounts.length > 0 ? drawCards() : note("None.")];
    };
    const balances = loading(async () => {
        const kept = await unless("no-balances", get("players/-/balances", { player_id: player }));
        if (kept) return show(Object.entries(kept.balances));
        // This reads all of the player's entries, so it is not done for every visit.
        const sums = more("Sum the player's entries", async () => {
            const { totals } = await get("players/-/totals", { player_id: player });
            return show(totals.map(({ item, net }) => [item, net]));
        });
        return [
            note("The ledger does not keep the balances. The sums of its entries can differ from them."),
            sums,
        ];
    });
    const pages = history(player, filter, (entries) => {
        loaded.entries = entries;
        drawCards();
        fill(table, [entries.length > 0 && entryTable(entries)]);
    });
    const form = filterForm(
        { player },
        field("Item", "item", "text", filter.get("item")),
        field("From (UTC)", "from", "date", filter.get("from")),
        field("To", "to", "date", filter.get("to")),
    );
    if (filter.size > 1) form.append(make("a", { href: address({ player }) }, "Show everything"));
    return {
        kind: "Player",
        id: player,
        content: [section("Current balances", balances), section("History", form, table, pages)],
    };
};
