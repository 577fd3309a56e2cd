// Runs reward-ledger/tests/data/reward-cases.json on the Node.js ledger, and on the SQL functions without a client.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { ClaimVoidedError, ConflictError, InsufficientBalanceError, Ledger, WalletRejectedError } from "fence-client";
import type pg from "pg";

import { client } from "./fixture.js";
import { emptyDatabase } from "./game.js";

type Amounts = Record<string, string>;
type Fields = Record<string, unknown>;

/** A step has only the arguments of its call. */
interface Step {
    call: "grant" | "spend" | "void_event" | "void_source" | "get";
    player: string;
    event: string;
    items: Amounts;
    cost: Amounts;
    source_key: string;
    source_once?: boolean;
    metadata?: Record<string, string>;
    expect: Fields | null;
}

interface Case {
    name: string;
    steps: Step[];
    balances: Amounts;
}

const WALLET = `
    CREATE TABLE wallet (player text, item text, balance bigint, PRIMARY KEY (player, item));
    CREATE FUNCTION credit(entry ledger.ledger_entry) RETURNS bigint LANGUAGE sql AS $$
        INSERT INTO wallet VALUES (entry.player_id, entry.item, entry.amount)
        ON CONFLICT (player, item) DO UPDATE SET balance = wallet.balance + excluded.balance RETURNING balance $$;
    SELECT ledger.ledger_set_wallet('credit', spends => true)`;
const BALANCE = "SELECT coalesce(sum(balance), 0) AS balance FROM wallet WHERE player = '42' AND item = $1";
const reason = "refunded";

// Amounts need 64 bits, so all numbers are compared as text.
const cases = JSON.parse(readFileSync("reward-cases.json", "utf8").replace(/(?<=":\s*)-?\d+/g, '"$&"')) as Case[];
assert(cases.length > 0);
const { pool } = await emptyDatabase();
const onWallet = new Ledger(client, pool);
await onWallet.installSchema();
await pool.query(WALLET);
const { pool: keptPool } = await emptyDatabase();
const keeping = new Ledger(client, keptPool);
await keeping.installSchema();
await keeping.keepBalances();

async function callClient(step: Step, ledger = onWallet): Promise<Fields | null> {
    const { player, event, items, cost, source_key: sourceKey, source_once: sourceOnce, metadata } = step;
    const source = "source_key" in step ? { sourceKey, sourceOnce } : {};
    const calls = {
        grant: () => ledger.grant({ player, event, items, metadata, ...source }),
        spend: () => ledger.spend({ player, event, cost, items, metadata }),
        void_event: () => ledger.voidEvent({ player, event, reason }),
        void_source: () => ledger.voidSource({ sourceKey, reason }),
        get: () => ledger.get({ player, event }),
    };
    const result = await calls[step.call]().catch(describeClientError);
    const snakeCase = (name: string): string => name.replace(/[A-Z]/g, "_$&").toLowerCase();
    return result && Object.fromEntries(Object.entries(result).map(([name, value]) => [snakeCase(name), value]));
}

function describeClientError(error: unknown): Fields {
    if (error instanceof RangeError) return { error: "invalid" };
    if (error instanceof InsufficientBalanceError) return { error: "insufficient_balance", item: error.item };
    if (error instanceof ClaimVoidedError) return { error: "voided" };
    if (error instanceof ConflictError) return { error: "conflict", subject: error.constraint };
    if (error instanceof WalletRejectedError) return { error: "rejected" };
    throw error;
}

async function select(routine: string, parameters: Fields): Promise<Fields[]> {
    const named = Object.keys(parameters).map((name, index) => `${name} => $${index + 1}`);
    const text = `SELECT * FROM ledger.ledger_${routine}(${named.join()})`;
    return (await pool.query<Fields>(text, Object.values(parameters))).rows;
}

async function getBySql(key: Fields): Promise<Fields | null> {
    const row = (await select("get", key)).at(0);
    if (!row) return null;
    const [items, cost, owed]: Fields[] = [{}, {}, {}];
    for (const [item, amount] of Object.entries((row.items ?? {}) as Amounts)) {
        if (BigInt(amount) > 0) items[item] = amount;
        else cost[item] = -BigInt(amount);
    }
    for (const { item, amount } of await select("owed", key)) owed[String(item)] = -BigInt(String(amount));
    return { ...row, items, cost, owed };
}

async function callSql(step: Step): Promise<Fields | null> {
    const { call } = step;
    const parameters = Object.fromEntries(Object.entries(step).filter(([name]) => !["call", "expect"].includes(name)));
    try {
        if (call === "get") return await getBySql(parameters);
        if (call === "grant" || call === "spend") return (await select(call, { ...parameters, unfenced: true }))[0];
        const [row] = await select(call === "void_source" ? "void_source_key" : call, { ...parameters, reason });
        return { ...row, was_granted: row.delivery !== null };
    } catch (error) {
        return describeSqlError(error);
    }
}

function describeSqlError(error: unknown): Fields {
    const { code, constraint } = error as pg.DatabaseError;
    if (code === "23514") return { error: "invalid" };
    if (code === "FN010") return { error: "insufficient_balance", item: constraint };
    if (code === "FN003" && constraint === "void") return { error: "voided" };
    if (code === "FN003") return { error: "conflict", subject: constraint };
    if (code === "FN008") return { error: "rejected" };
    throw error;
}

/** The fields that a step expects, and any error. The table has empty amounts where these calls have null. */
function comparable(result: Fields | null, { expect }: Step): unknown {
    if (!result) return null;
    const all: Fields = { ...result, voided: result.status === "voided" };
    for (const name of ["balances", "items", "cost", "owed"]) all[name] ??= {};
    const fields = Object.fromEntries(["error", ...Object.keys(expect ?? {})].map((name) => [name, all[name]]));
    const asText = (_: string, value: unknown): unknown =>
        typeof value === "bigint" || typeof value === "number" ? String(value) : value;
    return JSON.parse(JSON.stringify(fields, asText));
}

for (const [entryPoint, call] of Object.entries({ "Node.js": callClient, SQL: callSql })) {
    for (const { name, steps, balances } of cases) {
        test(`${entryPoint}: ${name}`, async () => {
            await pool.query("SELECT ledger.ledger_clear_for_test(current_database()); TRUNCATE wallet");
            for (const step of steps) assert.deepEqual({ ...step, expect: comparable(await call(step), step) }, step);
            for (const [item, balance] of Object.entries(balances)) {
                assert.deepEqual((await pool.query(BALANCE, [item])).rows, [{ balance }], item);
            }
            assert.deepEqual(await select("audit_wallet", { balances: "wallet" }), []);
        });
    }
}

for (const { name, steps, balances } of cases) {
    test(`kept balances: ${name}`, async () => {
        await keptPool.query("SELECT ledger.ledger_clear_for_test(current_database())");
        for (const step of steps)
            assert.deepEqual({ ...step, expect: comparable(await callClient(step, keeping), step) }, step);
        const found = new Map(Object.entries(await keeping.balances(42)));
        for (const [item, balance] of Object.entries(balances)) assert.equal(found.get(item) ?? 0n, BigInt(balance));
    });
}
