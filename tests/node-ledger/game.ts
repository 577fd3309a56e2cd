// A database of its own, with a ledger and its balances.

import assert from "node:assert/strict";
import type { Socket } from "node:net";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Ledger, type Reward, type Spend } from "fence-client";
import pg from "pg";

import { newId, pool, relayTo, servers, url } from "./fixture.js";

/** It rejects a negative balance, and every entry of a banned player. */
const WALLET = `
    CREATE TABLE wallet (player text, item text, balance bigint CONSTRAINT solvent CHECK (balance >= 0),
        written_by bigint DEFAULT txid_current(), PRIMARY KEY (player, item));
    CREATE TABLE banned (player text);
    CREATE FUNCTION credit(entry ledger.ledger_entry) RETURNS bigint LANGUAGE sql AS $$
        INSERT INTO wallet VALUES (entry.player_id, entry.item, 0) ON CONFLICT DO NOTHING;
        UPDATE wallet SET balance = balance + entry.amount
        WHERE player = entry.player_id AND item = entry.item AND player NOT IN (TABLE banned) RETURNING balance $$;
    SELECT ledger.ledger_set_wallet('credit', spends => true, guarded => false)`;

export interface Game {
    readonly url: string;
    readonly pool: pg.Pool;
}

export async function emptyDatabase(options = ""): Promise<Game> {
    const name = `test-${newId()}`;
    await pool.query(`CREATE DATABASE "${name}" ${options}`);
    const { href } = new URL(name, url);
    return { url: href, pool: new pg.Pool({ connectionString: href, allowExitOnIdle: true }) };
}

/** It has a ledger that uses the outbox, and the table `credit`. */
export async function installedDatabase(): Promise<Game> {
    const copy = await emptyDatabase(`TEMPLATE "${new URL(url).pathname.slice(1)}-template"`);
    await copy.pool.query("SELECT ledger.ledger_set_name('test')");
    return copy;
}

/** Installs the ledger unless it exists, and makes it keep the balances. */
export async function keepBalances(database: string): Promise<void> {
    const ledger = new Ledger(null, database);
    await ledger.installSchema();
    await ledger.keepBalances();
    await ledger.close();
}

export async function createGame(): Promise<Game> {
    const game = await installedDatabase();
    await game.pool.query(WALLET);
    return game;
}

/** Creates an ordinary role that may call the ledger and write credits. Returns its URL. */
export async function createRole({ url, pool }: Game, attributes = ""): Promise<string> {
    const username = newId();
    await pool.query(`CREATE USER "${username}" ${attributes};
        GRANT USAGE ON SCHEMA ledger TO "${username}"; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ledger TO "${username}";
        GRANT ALL ON ALL TABLES IN SCHEMA public TO "${username}";
        GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO "${username}"`);
    return Object.assign(new URL(url), { username }).href;
}

/** Counts the other sessions of this database that meet the condition. */
export async function sessionsOf({ pool }: Game, condition: string): Promise<number> {
    const others = "SELECT FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()";
    return (await pool.query(`${others} AND ${condition}`)).rows.length;
}

/** Runs the statement in a transaction of another session, and returns the function that rolls it back. */
export async function holdLock(t: TestContext, { url }: Game, statement: string): Promise<() => Promise<unknown>> {
    const holder = new pg.Client(url);
    await holder.connect();
    t.after(() => holder.end());
    await holder.query(`BEGIN; ${statement}`);
    return () => holder.query("ROLLBACK");
}

export function quest(player = newId(), event = "quest-1"): Reward & { player: string } {
    return { player, event, items: { gold: 500 } };
}

export function sword(player: string, event = "shop:1"): Spend & { player: string } {
    return { player, event, cost: { gold: 100 }, items: { sword: 1 } };
}

export function fee(player: string): Spend {
    return { player, event: "entry:cup", cost: { gold: 50 } };
}

const approve = () => ({ result: "approved" as const, amount: 1 });

/** The settings of a checkout whose gateway approves every charge. */
export const APPROVING = {
    gateway: { name: "demo", keyLifetimeMs: 3_600_000, charge: approve, status: approve },
    price: () => ({ amount: 1, currency: "USD" }),
};

export function newPlayers(length: number): string[] {
    return Array.from({ length }, newId);
}

/** The call's outcome, or the name of its error. */
export function outcomeOf(call: Promise<{ outcome: string }>): Promise<string> {
    return call.then(
        ({ outcome }) => outcome,
        (error: unknown) => (error as Error).name,
    );
}

/** Counts the calls by `outcomeOf`. */
export async function tally(calls: Promise<{ outcome: string }>[]): Promise<Record<string, number>> {
    const counts: Record<string, number> = {};
    for (const outcome of await Promise.all(calls.map(outcomeOf)))
        counts[outcome] = outcome in counts ? counts[outcome] + 1 : 1;
    return counts;
}

/** The number of transactions that created these players' wallets. */
export async function commitsOf({ pool }: Game, players: string[]): Promise<number> {
    const commits = "SELECT DISTINCT written_by FROM wallet WHERE player = ANY ($1)";
    return (await pool.query(commits, [players])).rows.length;
}

export async function goldOf({ pool }: Game, ...players: string[]): Promise<number> {
    const sum = "SELECT sum(balance) FROM wallet WHERE item = 'gold' AND player IN (SELECT unnest($1::text[]))";
    return Number((await pool.query<{ sum: string | null }>(sum, [players])).rows[0].sum);
}

/** The test runner's timeout bounds the wait. */
export async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
    while (!(await condition())) await sleep(20);
}

/** Repeats the call as a queue would. Each failure must be retryable. */
export function retried(call: () => Promise<unknown>): Promise<void> {
    const fail = (error: unknown): boolean => {
        assert.equal((error as { retryable?: boolean }).retryable, true, String(error));
        return false;
    };
    return until(() => call().then(() => true, fail));
}

/** A relay to the store. While it is down, it closes every connection. */
export async function storeRelay(t: TestContext): Promise<{ address: string; setDown(down: boolean): void }> {
    const sockets = new Set<Socket>();
    let isDown = false;
    const port = await relayTo(t, Number(servers.split(/[:,]/)[1]), (front, back) => {
        if (isDown) front.destroy();
        else sockets.add(front.pipe(back).pipe(front));
    });
    return {
        address: `127.0.0.1:${port}`,
        setDown(down) {
            isDown = down;
            if (down) for (const socket of sockets) socket.destroy();
        },
    };
}
