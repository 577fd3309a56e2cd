// A call that would succeed alone does not fail in a shared statement. LEASE_TEST_CHECK_TIMES=1 enlarges the burst.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { open, servers } from "./fixture.js";
import { createGame, type Game, goldOf, newPlayers, quest, tally } from "./game.js";
import { IS_WHOLE } from "./sweep.js";

async function gameWhoseWalletAlso(statement: string): Promise<Game> {
    const game = await createGame();
    await game.pool.query(`
        CREATE FUNCTION extra() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ${statement}; RETURN NEW; END $$;
        CREATE TRIGGER extra BEFORE UPDATE ON wallet FOR EACH ROW EXECUTE FUNCTION extra()`);
    return game;
}

test("four processes credit players who share 200 guild rows", async (t) => {
    const usual = IS_WHOLE ? 500 : 150;
    const each = process.env.LEASE_TEST_CHECK_TIMES === "1" ? 1500 : usual;
    const { url, pool } = await gameWhoseWalletAlso(
        "UPDATE guild SET gold = gold + 1 WHERE id = abs(hashtext(NEW.player) % 200)",
    );
    await pool.query(
        "CREATE TABLE guild (id int PRIMARY KEY, gold int DEFAULT 0); INSERT INTO guild SELECT generate_series(0, 199)",
    );
    const worker = fileURLToPath(new URL("guild-worker.js", import.meta.url));
    const runs = [0, 1, 2, 3].map((n) =>
        promisify(execFile)(process.execPath, [worker, servers, url, `${n * each}`, `${each}`]),
    );
    const failures = (await Promise.all(runs)).map(({ stdout }) => stdout.trim());

    const totals = "SELECT sum(gold)::int AS paid, nextval('ledger.reward_claim_number')::int - 1 AS drawn FROM guild";
    const [{ paid, drawn }] = (await pool.query<{ paid: number; drawn: number }>(totals)).rows;
    t.diagnostic(`${drawn} claim numbers for ${paid} grants`);
    assert.deepEqual([failures, paid], [["", "", "", ""], 4 * each]);
    // A claim is written with its group, by itself within that statement, and in a statement of its own.
    assert(drawn <= 3 * paid);
});

test("a wallet write that exceeds statement_timeout fails only its own grant", async (t) => {
    const game = await gameWhoseWalletAlso("PERFORM pg_sleep(60) WHERE NEW.player = 'slow'");
    const ledger = open(t, { connectionString: game.url, statement_timeout: 500 }, {}, null);
    const players = ["slow", ...newPlayers(49)];
    assert.deepEqual(await tally(players.map((player) => ledger.grant(quest(player)))), {
        BlockedError: 1,
        applied: 49,
    });
    assert.equal(await goldOf(game, ...players), 49 * 500);
});
