// The application's own transactions on pg and on a query function. drivers.test.ts has the other libraries.

import assert from "node:assert/strict";
import { test } from "node:test";

import { NoTransactionError } from "fence-client";
import pg from "pg";

import { onFunction, onPg } from "./driver.js";
import { testDriver } from "./driver-cases.js";
import { newId, open } from "./fixture.js";
import { createGame, goldOf, quest } from "./game.js";

testDriver("pg", onPg);
testDriver("a query function", onFunction, { showsRollback: false });

test("a prepared statement with a generic plan writes nothing after its transaction", async (t) => {
    const [game, player] = [await createGame(), newId()];
    const db = new pg.Client(game.url);
    await db.connect();
    t.after(() => db.end());
    await db.query("SET plan_cache_mode = force_generic_plan; BEGIN");
    const tx = await open(t, game.url, { prepare: true }).join(db);
    await tx.grant(quest(player));
    await db.query("COMMIT");
    await assert.rejects(tx.grant(quest(player, "quest-2")), NoTransactionError);
    assert.equal(await goldOf(game, player), 500);
});
