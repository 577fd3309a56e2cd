// Looks a text up as a player, a source key and an order.

import { get, post, unless } from "./api.js";
import { address, link, make, note } from "./elements.js";
import { loading } from "./loading.js";

/** @import { View } from "./types.js" */

const NOT_FOUND =
    "No player, source key or order has this id. Enter the whole id, with any prefix, as in stripe:pi_1 or topup:7.";

/**
 * The views that have something under this id. A failed request fails the search, because it might have matched.
 * @type {(id: string) => Promise<string[]>}
 */
const matches = async (id) => {
    // The service refuses a text that cannot be an id of that kind.
    const [player, purchase, order] = await Promise.all([
        unless("bad-field", post("statements", { player_id: id, limit: "1" })),
        unless("bad-field", get("purchases/-", { source_key: id })),
        unless("bad-field", get("payment-states", { order_id: id })),
    ]);
    const found = { player: player?.entries, purchase: purchase?.purchases, order: order?.attempts };
    return Object.entries(found).flatMap(([view, rows]) => (rows?.length ? view : []));
};

/** @type {(id: string) => View} */
export const searchView = (id) => {
    const content = loading(async () => {
        const [only, ...others] = await matches(id);
        if (!only) return [note(NOT_FOUND)];
        // The user may have left this view meanwhile.
        if (others.length === 0 && content.isConnected) location.replace(address({ [only]: id }));
        const results = [only, ...others].map((view) => make("li", {}, `The ${view} `, link(view, id)));
        return [note("This id has several meanings:"), make("ul", {}, ...results)];
    });
    return { kind: "Search for", id, content: [content] };
};
