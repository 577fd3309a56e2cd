// The wallet of mixed.test.ts, and the comparison of each caller's result with it.

import assert from "node:assert/strict";

import type pg from "pg";

import type { Job } from "./mixed-plan.js";

/** It keeps its own history, and updates rows that players share. Only the ledger keeps a spend from overdrawing it. */
export const WALLET = `
    CREATE TABLE wallet (player text, item text, balance bigint, PRIMARY KEY (player, item));
    CREATE TABLE history (id serial, event text, kind text, item text, amount bigint, balance bigint);
    CREATE TABLE guild AS SELECT generate_series(0, 2) AS id, 0 AS entries;
    CREATE TABLE banned (player text);
    CREATE FUNCTION credit(entry ledger.ledger_entry, OUT new_balance bigint) LANGUAGE plpgsql AS $$
    BEGIN
        INSERT INTO wallet VALUES (entry.player_id, entry.item, 0) ON CONFLICT DO NOTHING;
        UPDATE wallet SET balance = balance + entry.amount
        WHERE player = entry.player_id AND item = entry.item AND player NOT IN (TABLE banned)
        RETURNING balance INTO new_balance;
        UPDATE guild SET entries = entries + 1 WHERE id = entry.player_id::int % 3;
        INSERT INTO history
        VALUES (DEFAULT, split_part(entry.event_id, '#', 1), ledger.ledger_entry_kind(), entry.item, entry.amount, new_balance);
    END $$;
    SELECT ledger.ledger_set_wallet('credit', spends => true), ledger.ledger_guard_balance('wallet', 'balance')`;

export interface Result {
    /** A void has `taken` the grant back, left it `owed`, or found it `ungranted`. */
    readonly outcome: "applied" | "replayed" | "voided" | "insufficient" | "taken" | "owed" | "ungranted" | "error";
    readonly balances?: Readonly<Record<string, string>> | null;
    readonly error?: string;
}

type Entry = Record<"kind" | "item" | "amount" | "balance", string>;

function changesOf({ event, gold }: Job): [item: string, amount: number][] {
    return event.startsWith("shop") ? Object.entries({ gold: -gold, sword: 1 }) : [["gold", gold]];
}

export class Results {
    readonly outcomes = new Set<string>();
    readonly #applied = new Set<string>();
    readonly #paid = new Map<string, Job>();
    readonly #voided = new Set<string>();

    constructor(private readonly pool: pg.Pool) {}

    /** Checks a result as soon as its caller has it. */
    async check(job: Job, { outcome, balances }: Result): Promise<void> {
        const { event } = job;
        const { rows } = await this.pool.query<Entry>("SELECT * FROM history WHERE event = $1 ORDER BY id", [event]);
        const taken = rows.filter(({ kind }) => kind.endsWith("reversal"));
        const given = rows.filter((entry) => !taken.includes(entry));
        const context = JSON.stringify({ job, outcome, balances, rows });
        const assertWhole = (entries: Entry[], sign: number): void => {
            const changes = entries.map(({ item, amount }) => [item, sign * Number(amount)]);
            assert.deepEqual(changes, changesOf(job), context);
        };

        this.outcomes.add(`${job.action} ${outcome}`);
        if (["applied", "replayed", "taken", "owed"].includes(outcome)) {
            assertWhole(given, 1);
            this.#paid.set(event, job);
        }
        if (["voided", "taken", "owed", "ungranted"].includes(outcome)) this.#voided.add(event);
        if (outcome === "taken") assertWhole(taken, -1);
        if (outcome === "owed") assert.deepEqual(taken, [], context);
        if (outcome === "ungranted") assert.deepEqual(rows, [], context);
        if (outcome === "applied") {
            assert(!this.#applied.has(event), context);
            this.#applied.add(event);
        }
        const own = job.action === "void" ? taken : given;
        for (const [item, balance] of Object.entries(balances ?? {}))
            assert.equal(own.find((entry) => entry.item === item)?.balance, balance, context);
    }

    /** The nonzero balances that follow from the results alone. A refused spend or a voided event adds nothing. */
    expectedBalances(): Record<string, number> {
        const sums = new Map<string, number>();
        for (const job of this.#paid.values()) {
            if (this.#voided.has(job.event)) continue;
            for (const [item, amount] of changesOf(job)) {
                const key = `${job.player} ${item}`;
                sums.set(key, (sums.get(key) ?? 0) + amount);
            }
        }
        return Object.fromEntries([...sums].filter(([, sum]) => sum !== 0));
    }

    voidedEvents(): ReadonlySet<string> {
        return this.#voided;
    }
}
