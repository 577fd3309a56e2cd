// The documented transaction, on the ledger's SQL functions.

import { readdirSync, readFileSync } from "node:fs";

import type { Fence } from "fence-client";
import type pg from "pg";

import { CREDIT_WALLET, GOLD, type Reward } from "./reward.js";

const MIGRATIONS = new URL("../../../../reward-ledger/migrations/", import.meta.url);

export const TAKE_OVER = "SELECT ledger.ledger_take_over($1, $2)";
export const CLAIM = "SELECT outcome FROM ledger.ledger_claim_items($1, $2, $3, $4, $5, credited => $6)";

/** Reads the migrations from the repository, so that a change to them needs no Rust build. */
export function ledgerSchema(): string {
    const files = readdirSync(MIGRATIONS).filter((name) => name.endsWith(".sql"));
    const migrations = files.sort().map((name) => readFileSync(new URL(name, MIGRATIONS), "utf8"));
    return `
        CREATE SCHEMA ledger;
        SET search_path = ledger;
        CREATE TABLE reward_migration (version int PRIMARY KEY);
        ${migrations.join("\n")}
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
