// The ways to pay a reward that the benchmark compares. Each has its own database.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { resolve } from "node:path";

import { type FenceClient, Ledger } from "fence-client";

import { createDatabase, type Database } from "./database.js";
import { HAND_WRITTEN_SCHEMA, loadByHand, payInOneStatement, withRedisLock } from "./hand-written.js";
import { ledgerSchema, loadLedger, REGISTER_WALLET } from "./ledger.js";
import { GOLD, type Reward } from "./reward.js";
import { query } from "./servers.js";
import type { Setup } from "./setup.js";

export interface System extends Database {
    readonly title: string;
    readonly lockPids: readonly number[];
    readonly pay: (reward: Reward, caller: number) => Promise<unknown>;
    /** Pays up to 1,000 different players without their locks, to fill the database. */
    readonly load: (rewards: Reward[]) => Promise<void>;
    /** The number of rewards paid so far. */
    rewards: number;
}

export async function grantSystem(setup: Setup, { leased } = { leased: true }): Promise<System> {
    const database = await createDatabase(setup.postgres, ledgerSchema());
    await query(database.adminUrl, REGISTER_WALLET);
    const ledger = new Ledger(leased ? setup.leases : null, database.pool);
    return {
        ...database,
        title: leased ? "grant" : "grant without a store",
        lockPids: leased ? setup.leasePids : [],
        pay: ({ player, event }) => ledger.grant({ player, event, items: { gold: GOLD } }),
        load: (rewards) => loadLedger(database.pool, ledger, rewards),
        rewards: 0,
    };
}

/** `grant` with the client and the schema of the package in `directory`. */
export async function releaseSystem(setup: Setup, directory: string): Promise<System> {
    const require = createRequire(resolve(directory, "package.json"));
    const release = require("fence-client") as { FenceClient: typeof FenceClient; Ledger: typeof Ledger };
    const database = await createDatabase(setup.postgres, ledgerSchema(require.resolve("fence-client/schema.sql")));
    await query(database.adminUrl, REGISTER_WALLET);
    const client = await release.FenceClient.connect(String(process.env.LEASE_SENTINELS));
    const ledger = new release.Ledger(client, database.pool);
    return {
        ...database,
        title: "earlier release",
        lockPids: setup.leasePids,
        pay: ({ player, event }) => ledger.grant({ player, event, items: { gold: GOLD } }),
        load: (rewards) => loadLedger(database.pool, ledger, rewards),
        rewards: 0,
        async [Symbol.asyncDispose]() {
            await client.close();
            await database[Symbol.asyncDispose]();
        },
    };
}

export async function baselineSystem(setup: Setup): Promise<System> {
    const database = await createDatabase(setup.postgres, HAND_WRITTEN_SCHEMA);
    return {
        ...database,
        title: "baseline",
        lockPids: setup.redisPids,
        pay(reward, caller) {
            const redis = setup.redis[caller % setup.redis.length];
            assert(redis);
            return withRedisLock(redis, reward.resource, (fence) => payInOneStatement(database.pool, fence, reward));
        },
        load: (rewards) => loadByHand(database.pool, rewards),
        rewards: 0,
    };
}

/** Each reward must be in a wallet once, and the players must have been paid in turn. */
export async function verifyWallets({ pool, rewards }: System, players = rewards): Promise<void> {
    const { rows } = await pool.query(
        "SELECT count(*)::int, sum(gold)::float8, min(gold)::int, max(gold)::int FROM wallet",
    );
    const each = rewards / players;
    assert.deepEqual(rows, [
        { count: players, sum: GOLD * rewards, min: GOLD * Math.floor(each), max: GOLD * Math.ceil(each) },
    ]);
}
