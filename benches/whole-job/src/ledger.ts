// The documented transaction, on the ledger's SQL functions.

import { readFileSync } from "node:fs";

import type { Fence } from "fence-client";
import type pg from "pg";

import { CREDIT_WALLET, GOLD, type Reward } from "./reward.js";

const SCHEMA = new URL("../../../../reward-ledger/sql/schema.sql", import.meta.url);

export const TAKE_OVER = "SELECT ledger.ledger_take_over($1, $2)";
export const CLAIM = "SELECT outcome FROM ledger.ledger_claim_items($1, $2, $3, $4, $5, credited => $6)";
const WHOLE_JOB = `
    INSERT INTO wallet
    SELECT $3, $7 FROM ledger.ledger_claim_items($1, ledger.ledger_take_over($1, $2), $3::bigint, $4, $5, credited => $6)
    WHERE outcome = 'applied'
    ON CONFLICT (player) DO UPDATE SET gold = wallet.gold + excluded.gold`;

/** Reads the schema from the repository, so that a change to it needs no Rust build. */
export function ledgerSchema(): string {
    return `
        SET reward.schema = ledger;
        ${readFileSync(SCHEMA, "utf8")}
        GRANT USAGE ON SCHEMA ledger TO worker;
        GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ledger TO worker`;
}

/** Runs the statements between BEGIN and COMMIT, and returns the claim's outcome. */
export async function payWithLedger(
    db: pg.ClientBase,
    { name, token }: Fence,
    { player, event }: Reward,
    { credited }: { credited: boolean },
): Promise<string | undefined> {
    await db.query({ name: "take-over", text: TAKE_OVER, values: [name, token] });
    const values = [name, token, player, event, { gold: GOLD }, credited];
    const { rows } = await db.query<{ outcome: string }>({ name: "claim", text: CLAIM, values });
    const outcome = rows[0]?.outcome;
    if (outcome === "applied") await db.query(CREDIT_WALLET, [player, GOLD]);
    return outcome;
}

/** The same work as one statement in autocommit mode. */
export async function payInOneStatement(
    pool: pg.Pool,
    { name, token }: Fence,
    { player, event }: Reward,
    { credited }: { credited: boolean },
): Promise<void> {
    const values = [name, token, player, event, { gold: GOLD }, credited, GOLD];
    await pool.query({ name: "whole-job", text: WHOLE_JOB, values });
}
