// Follows the manual's rows for Google Play.

import assert from "node:assert/strict";
import { test } from "node:test";

import { newId, open } from "./fixture.js";
import { createGame, goldOf } from "./game.js";
import { newToken, purchaseOf, takeBack } from "./google-play.js";

const game = await createGame();

test("each renewal of a subscription pays once, and a chargeback takes only its own", async (t) => {
    const [ledger, player, purchaseToken] = [open(t, game.url), newId(), newToken()];
    const orders = ["", "..0", "..1"].map((suffix) => ({ purchaseToken, orderId: `GPA.3301-1234-5678-90123${suffix}` }));
    for (const order of [...orders, ...orders]) await ledger.grant(purchaseOf(player, "subscription", order));
    assert.equal(await goldOf(game, player), 1500);

    // The job sees an entry on each of 30 days.
    for (let day = 0; day < 2; day++) {
        await takeBack(ledger, orders[1]);
        assert.equal(await goldOf(game, player), 1000);
    }
    await ledger.grant(purchaseOf(player, "subscription", { purchaseToken, orderId: "GPA.3301-1234-5678-90123..2" }));
    assert.equal(await goldOf(game, player), 1500);
});

test("a one-time purchase is taken back under its order id or its token, and pays once if its key changes", async (t) => {
    const [ledger, player] = [open(t, game.url), newId()];
    const promotion = { purchaseToken: newToken() };
    const [order, older] = [1, 2].map((number) => ({ purchaseToken: newToken(), orderId: `GPA.3302-1234-5678-9012${number}` }));
    for (const bought of [promotion, order, { purchaseToken: older.purchaseToken }]) {
        await ledger.grant(purchaseOf(player, "one-time", bought));
    }
    await assert.rejects(ledger.grant(purchaseOf(player, "one-time", older)), { name: "ConflictError" });

    for (const [place, voided] of [promotion, order, older].entries()) {
        assert.equal(await goldOf(game, player), 1500 - 500 * place);
        await takeBack(ledger, voided);
    }
    assert.equal(await goldOf(game, player), 0);
});
