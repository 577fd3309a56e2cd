// Runs the ORM examples of docs/start/node.md. ../guide copies this folder next to that code.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { RolledBackError } from "fence-client";
import { invite } from "./invitation.mjs";
import { client } from "./ledger.mjs";
import { db, enter, entrant, ledger } from "./orm.mjs";

after(() => Promise.all([client.close(), ledger.close(), db.$client.end()]));

async function stateOf(player) {
  const { rows } = await db.$client.query("SELECT FROM entrant WHERE player = $1", [player]);
  return [(await ledger.balances(player)).gold, rows.length];
}

test("a repeated entry or invitation counts once", async () => {
  await ledger.grant({ player: 101, event: "welcome", items: { gold: 100 } });
  for (let round = 0; round < 2; round++) await Promise.all([enter(101, "spring"), invite(101, "summer")]);
  assert.deepEqual(await stateOf(101), [70n, 2]);
});

test("neither form reports a success after an ignored duplicate", async (t) => {
  await ledger.grant({ player: 102, event: "welcome", items: { gold: 100 } });
  await db.execute("CREATE UNIQUE INDEX ON entrant (player, cup)");
  await db.insert(entrant).values({ player: 102, cup: "spring" });
  const inserts = Object.getPrototypeOf(db.insert(entrant));
  const { values } = inserts;
  t.mock.method(inserts, "values", function (row) {
    return values.call(this, row).catch(() => undefined);
  });
  await assert.rejects(enter(102, "spring"), RolledBackError);
  await assert.rejects(invite(102, "spring"), RolledBackError);
  assert.deepEqual(await stateOf(102), [100n, 1]);
});
