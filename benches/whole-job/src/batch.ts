// The cost of a claim in a large transaction under one lease.

import assert from "node:assert/strict";

import { createDatabase, transaction } from "./database.js";
import { ledgerSchema, TAKE_OVER } from "./ledger.js";
import { GOLD, rewardNumber } from "./reward.js";
import { alternate, median, reportRatio } from "./rounds.js";
import type { Setup } from "./setup.js";

const LARGE = 10_000;
const SMALL = 2_500;

/** One statement, so that round trips do not hide a growing cost. */
const CLAIM_ALL = `
    SELECT count(*)::int AS applied
    FROM unnest($3::text[]) WITH ORDINALITY AS reward (player, number),
        ledger.ledger_grant(player, 'season-34:quest-' || number, $4, $1, $2)
    WHERE outcome = 'applied'`;

/** Returns the time per claim in the large transaction as a multiple of that in the small one. */
export async function compareBatches(setup: Setup, { onePlayer }: { onePlayer: boolean }): Promise<number> {
    await using database = await createDatabase(setup.postgres, `${ledgerSchema()}; SELECT ledger.ledger_use_outbox()`);
    let claimed = 0;

    const microsecondsPerClaim = (length: number): Promise<number> => {
        const players = Array.from({ length }, (_, index) => rewardNumber(claimed + (onePlayer ? 0 : index)).player);
        claimed += length;
        return setup.leases.withLease("lock:season-34", async ({ name, token }) => {
            const began = performance.now();
            const { rows } = await transaction(database.pool, async (db) => {
                await db.query(TAKE_OVER, [name, token]);
                return db.query(CLAIM_ALL, [name, token, players, { gold: GOLD }]);
            });
            assert.deepEqual(rows, [{ applied: length }]);
            return (1000 * (performance.now() - began)) / length;
        });
    };

    const [large, small] = await alternate(setup.rounds, [LARGE, SMALL], microsecondsPerClaim);
    assert(large && small);
    console.log(`us per claim: ${median(large).toFixed(0)} among ${LARGE}, ${median(small).toFixed(0)} among ${SMALL}`);
    return reportRatio(`${LARGE} / ${SMALL} claims`, large, small);
}
