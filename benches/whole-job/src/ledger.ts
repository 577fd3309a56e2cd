// The documented transaction, on the typed ledger and as one SQL statement.

import { readFileSync } from "node:fs";

import type { Fence, FencedTransaction } from "fence-client";
import type pg from "pg";

import { CREDIT_WALLET, GOLD, type Reward } from "./reward.js";

const SCHEMA = new URL("../../../../reward-ledger/sql/schema.sql", import.meta.url);

export const TAKE_OVER = "SELECT ledger.ledger_take_over($1, $2)";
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

/** Claims and credits the reward, and returns the claim's outcome. */
export async function payWithLedger(
    tx: FencedTransaction,
    { player, event }: Reward,
    { credited }: { credited: boolean },
): Promise<string> {
    const { applied, outcome } = await tx.claim({ player, event, items: { gold: GOLD }, credited });
    if (applied) await tx.query(CREDIT_WALLET, [player, GOLD]);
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
