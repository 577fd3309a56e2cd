// Follows the manual's rows for Google Play, with records that have the fields of its API.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { newId, open } from "./fixture.js";
import { createGame, goldOf } from "./game.js";

/** What a purchase and its entry in the Voided Purchases API both have. */
type Order = Partial<Record<string, string>>;

const game = await createGame();
const rows = readFileSync("rewards.md", "utf8").split("\n");

/** The source key is the first field that the row names. */
function sourceKeyOf(kind: string, order: Order): string {
    const row = rows.find((line) => line.startsWith(`| Google Play, ${kind} |`));
    const id = order[/`(\w+)`/.exec(row ?? "")?.[1] ?? ""];
    assert(id, `the manual names no key that ${JSON.stringify(order)} has`);
    return `google:${id}`;
}

function purchaseOf(player: string, kind: string, order: Order) {
    const sourceKey = sourceKeyOf(kind, order);
    return { player, event: `purchase:${sourceKey}`, sourceKey, items: { gold: 500 } };
}

function newToken(): string {
    return `${newId()}.AO-J1O${"w9_Zk-".repeat(25)}A`;
}

test("each renewal of a subscription pays once, and a chargeback takes only its own", async (t) => {
    const [ledger, player, purchaseToken] = [open(t, game.url), newId(), newToken()];
    const orders = ["", "..0", "..1"].map((suffix) => ({ purchaseToken, orderId: `GPA.3301-1234-5678-90123${suffix}` }));
    for (const order of [...orders, ...orders]) await ledger.grant(purchaseOf(player, "subscription", order));
    assert.equal(await goldOf(game, player), 1500);

    // The job sees an entry on each of 30 days.
    for (let day = 0; day < 2; day++) {
        await ledger.voidSource({ sourceKey: sourceKeyOf("subscription", orders[1]), reason: "chargeback" });
        assert.equal(await goldOf(game, player), 1000);
    }
});

test("a one-time purchase needs no order id, and is taken back once although both lists have it", async (t) => {
    const [ledger, player] = [open(t, game.url), newId()];
    const promotion = { purchaseToken: newToken() };
    const order = { purchaseToken: newToken(), orderId: "GPA.3302-1234-5678-90123" };
    for (const bought of [promotion, order]) await ledger.grant(purchaseOf(player, "one-time", bought));
    assert.equal(await goldOf(game, player), 1000);

    for (const kind of ["one-time", "subscription"]) {
        await ledger.voidSource({ sourceKey: sourceKeyOf(kind, order), reason: "chargeback" });
        assert.equal(await goldOf(game, player), 500);
    }
});
