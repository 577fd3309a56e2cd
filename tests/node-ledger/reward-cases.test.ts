// Runs reward-ledger/tests/data/reward-cases.json on the Node.js ledger, and on the SQL functions without a client.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import {
    ClaimVoidedError,
    ConflictError,
    InsufficientBalanceError,
    Ledger,
    NotGrantedError,
    type OrderedCost,
    WalletRejectedError,
} from "fence-client";
import type pg from "pg";

import { client } from "./fixture.js";
import { installedDatabase } from "./game.js";
import { sample } from "./sweep.js";

type Amounts = Record<string, string>;
type Fields = Record<string, unknown>;

/** A step has only the arguments of its call. */
interface Step {
    call: "grant" | "spend" | "void_event" | "void_source" | "refund_part" | "retry_owed" | "get" | "get_purchase";
    player: string;
    event: string;
    items: Amounts;
    cost: Amounts | OrderedCost;
    source_key: string;
    source_once?: boolean;
    metadata?: Record<string, string>;
    refunded: string;
    price: string;
    /** The number of concurrent calls, whose replies `expect` counts. */
    at_once?: string;
    expect: Fields | null;
}

interface Case {
    name: string;
    needs?: "kept_balances";
    steps: Step[];
    balances: Amounts;
    history?: string[];
}

interface Database {
    pool: pg.Pool;
    ledger: Ledger;
}

type Call = (step: Step, database: Database) => Promise<Fields | null>;

const WALLET = `
    CREATE TABLE wallet (player text, item text, balance bigint, PRIMARY KEY (player, item));
    CREATE FUNCTION credit(entry ledger.ledger_entry) RETURNS bigint LANGUAGE sql AS $$
        INSERT INTO wallet VALUES (entry.player_id, entry.item, entry.amount)
        ON CONFLICT (player, item) DO UPDATE SET balance = wallet.balance + excluded.balance RETURNING balance $$;
    SELECT ledger.ledger_set_wallet('credit', spends => true, guarded => false)`;
const BALANCE = "SELECT coalesce(sum(balance), 0) AS balance FROM wallet WHERE player = '42' AND item = $1";
const reason = "refunded";

// Amounts need 64 bits, so all numbers are compared as text.
const cases = JSON.parse(readFileSync("reward-cases.json", "utf8").replace(/(?<=":\s*)-?\d+/g, '"$&"')) as Case[];
assert(cases.length > 0);
const walletCases = cases.filter(({ needs }) => needs !== "kept_balances");

async function install(): Promise<Database> {
    const { url, pool } = await installedDatabase();
    const ledger = new Ledger(client, url);
    return { pool, ledger };
}

const onWallet = await install();
await onWallet.pool.query(WALLET);
const keeping = await install();
await keeping.ledger.keepBalances();

async function callClient(step: Step, { ledger }: Database): Promise<Fields | null> {
    const { player, event, items, cost, source_key: sourceKey, source_once: sourceOnce, metadata } = step;
    const source = "source_key" in step ? { sourceKey, sourceOnce } : {};
    const calls = {
        grant: () => ledger.grant({ player, event, items, metadata, ...source }),
        spend: () => ledger.spend({ player, event, cost, items, metadata }),
        void_event: () => ledger.voidEvent({ player, event, reason }),
        void_source: () => ledger.voidSource({ sourceKey, reason }),
        refund_part: () => ledger.refundPart({ sourceKey, refunded: step.refunded, price: step.price, reason }),
        retry_owed: () => ledger.retryOwed("source_key" in step ? { sourceKey } : { player, event }),
        get: () => ledger.get({ player, event }),
        get_purchase: () => ledger.get({ sourceKey }),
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
    if (error instanceof NotGrantedError) return { error: "not_granted" };
    throw error;
}

async function select(pool: pg.Pool, routine: string, parameters: Fields): Promise<Fields[]> {
    const named = Object.keys(parameters).map((name, index) => `${name} => $${index + 1}`);
    const text = `SELECT * FROM ledger.ledger_${routine}(${named.join()})`;
    return (await pool.query<Fields>(text, Object.values(parameters))).rows;
}

async function getBySql(pool: pg.Pool, key: Fields): Promise<Fields | null> {
    const row = (await select(pool, "get", key)).at(0);
    if (!row) return null;
    const [items, cost, owed, refunded]: Fields[] = [{}, {}, {}, {}];
    for (const [item, amount] of Object.entries((row.items ?? {}) as Amounts)) {
        if (BigInt(amount) > 0) items[item] = amount;
        else cost[item] = -BigInt(amount);
    }
    for (const { item, amount } of await select(pool, "owed", key)) owed[String(item)] = -BigInt(String(amount));
    for (const { item, amount } of await select(pool, "refunded", key)) refunded[String(item)] = amount;
    return { ...row, items, cost, owed, refunded };
}

async function callByJson(pool: pg.Pool, call: string, { player, event, source_key }: Fields): Promise<Fields | null> {
    const request = { call, player_id: player, reward_event_id: event, source_key };
    const result = (await select(pool, "call", { request }))[0].ledger_call as Fields | null;
    const status = result?.voided ? "voided" : "granted";
    return result && { ...result, status, player: result.player_id, event: result.reward_event_id };
}

function spendBySql(pool: pg.Pool, { cost, ...parameters }: Fields): Promise<Fields[]> {
    const { amount, from } = cost as Fields;
    if (!Array.isArray(from)) return select(pool, "spend", { ...parameters, cost });
    return select(pool, "spend_in_order", { ...parameters, amount, from_items: from });
}

async function callSql(step: Step, { pool }: Database): Promise<Fields | null> {
    const { call } = step;
    const isParameter = ([name]: [string, unknown]): boolean => !["call", "at_once", "expect"].includes(name);
    const parameters = Object.fromEntries(Object.entries(step).filter(isParameter));
    try {
        if (call === "get") return await getBySql(pool, parameters);
        if (call === "get_purchase") return await callByJson(pool, "get", parameters);
        if (call === "retry_owed") return await callByJson(pool, call, parameters);
        if (call === "grant") return (await select(pool, call, { ...parameters, unfenced: true }))[0];
        if (call === "spend") return (await spendBySql(pool, { ...parameters, unfenced: true }))[0];
        const [row] = await select(pool, call === "void_source" ? "void_source_key" : call, { ...parameters, reason });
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
    if (code === "FN012") return { error: "not_granted" };
    throw error;
}

/** The fields that a step expects, and any error. The table has empty amounts where these calls have null. */
function comparable(result: Fields | null, { expect }: Step): unknown {
    if (!result) return null;
    const all: Fields = { ...result, voided: result.status === "voided" };
    for (const name of ["balances", "items", "cost", "owed", "refunded", "split"]) all[name] ??= {};
    const fields = Object.fromEntries(["error", ...Object.keys(expect ?? {})].map((name) => [name, all[name]]));
    const asText = (_: string, value: unknown): unknown =>
        typeof value === "bigint" || typeof value === "number" ? String(value) : value;
    return JSON.parse(JSON.stringify(fields, asText));
}

/** Makes the step's calls at once, and counts the replies by outcome or error. */
async function countReplies(call: Call, step: Step, database: Database): Promise<Amounts> {
    const replies = Array.from({ length: Number(step.at_once) }, (_, index) => {
        const event = "event" in step ? { event: step.event.replace("{n}", String(index + 1)) } : {};
        return call({ ...step, ...event }, database);
    });
    const names = (await Promise.all(replies)).map((reply) => String(reply?.error ?? reply?.outcome));
    return Object.fromEntries(names.map((name) => [name, String(names.filter((it) => it === name).length)]));
}

async function summarizeHistory({ ledger }: Database): Promise<string[]> {
    const { entries } = await ledger.history(42);
    return entries.map(({ kind, item, amount }) => `${kind} ${item} ${amount}`);
}

async function runSteps(call: Call, steps: Step[], database: Database): Promise<void> {
    await database.pool.query("SELECT ledger.ledger_clear_for_test(current_database())");
    for (const step of steps) {
        const found = step.at_once
            ? await countReplies(call, step, database)
            : comparable(await call(step, database), step);
        assert.deepEqual({ ...step, expect: found }, step);
    }
}

for (const [entryPoint, call] of Object.entries({ "Node.js": callClient, SQL: callSql })) {
    for (const { name, steps, balances, history } of sample(6, walletCases)) {
        test(`${entryPoint} on a wallet function: ${name}`, async () => {
            const { pool } = onWallet;
            await pool.query("TRUNCATE wallet");
            await runSteps(call, steps, onWallet);
            for (const [item, balance] of Object.entries(balances)) {
                assert.deepEqual((await pool.query(BALANCE, [item])).rows, [{ balance }], item);
            }
            assert.deepEqual(await select(pool, "audit_wallet", { balances: "wallet" }), []);
            if (history) assert.deepEqual(await summarizeHistory(onWallet), history);
        });
    }

    for (const { name, steps, balances, history } of sample(6, cases)) {
        test(`${entryPoint} on kept balances: ${name}`, async () => {
            await runSteps(call, steps, keeping);
            const found = new Map(Object.entries(await keeping.ledger.balances(42)));
            for (const [item, balance] of Object.entries(balances)) {
                assert.equal(found.get(item) ?? 0n, BigInt(balance), item);
            }
            if (history) assert.deepEqual(await summarizeHistory(keeping), history);
        });
    }
}
