// A call keeps the transaction and the tenant of its async context.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { after, test, type TestContext } from "node:test";

import { PrismaPg } from "@prisma/adapter-pg";
import { drizzle } from "drizzle-orm/node-postgres";
import { type Database, Ledger, type QueryFunction } from "fence-client";
import pg from "pg";
import postgres from "postgres";
import { DataSource } from "typeorm";
import { addTransactionalDataSource, initializeTransactionalContext, runInTransaction } from "typeorm-transactional";

import { client, newId } from "./fixture.js";
import { commitsOf, createGame, emptyDatabase, goldOf, newPlayers, quest, sword, tally, until } from "./game.js";
import { PrismaClient } from "./generated/client.js";

const games = [await createGame(), await createGame()];
const [game] = games;

initializeTransactionalContext();
const dataSource = addTransactionalDataSource(await new DataSource({ type: "postgres", url: game.url }).initialize());
after(() => dataSource.destroy());
const onTypeOrm = (): Ledger<QueryFunction> =>
    new Ledger<QueryFunction>(client, (text, values) => dataSource.query(text, values));

/** Prepares `work` in the current context, to be started from another. */
function prepared<T>(work: () => Promise<T>): () => Promise<T> {
    let start: () => void;
    const result = new Promise<void>((resolve) => (start = resolve)).then(work);
    return () => {
        start();
        return result;
    };
}

test("TypeORM: a rollback undoes only its own grant", async () => {
    const ledger = new Ledger<QueryFunction>(null, (text, values) => dataSource.query(text, values));
    const [own, ...others] = newPlayers(91);
    const requests = others.map((player) => prepared(() => ledger.grant(quest(player))));
    const request = runInTransaction(async () => {
        const calls = [ledger.grant(quest(own)), ...requests.map((start) => start())];
        assert.deepEqual(await tally(calls), { applied: 91 });
        throw new Error("undo");
    });
    await assert.rejects(request, /undo/);
    assert.deepEqual([await goldOf(game, own), await goldOf(game, ...others)], [0, 90 * 500]);
});

for (const count of [1, 120]) {
    test(`TypeORM: transactions that hold every connection pass the calls that wait for one (${count} players)`, async () => {
        // Like two processes, the ledgers compete for the leases.
        const ledgers = [onTypeOrm(), onTypeOrm()];
        const players = newPlayers(count);
        let begun = 0;
        let isQueued = false;
        const transactions = Array.from({ length: 30 }, (_, n) =>
            runInTransaction(async () => {
                begun++;
                await until(() => isQueued);
                const [ledger, player] = [ledgers[n % 2], players[n % count]];
                const result = await ledger.grant(quest(player, `inside-${n}`));
                await ledger.spend(sword(player, `shop:${n}`));
                await ledger.voidEvent({ player, event: `shop:${n}`, reason: "support" });
                assert.equal((await ledger.get({ player, event: `shop:${n}` }))?.status, "voided");
                if (n % 3 === 0) throw new Error("undo");
                return result;
            }),
        );
        await until(() => begun === 10);
        const grants = Array.from({ length: 90 }, (_, n) =>
            ledgers[n % 4 === 0 ? 1 : 0].grant(quest(players[n % count], `outside-${n}`)),
        );
        const voids = newPlayers(6).map((sourceKey, n) => ledgers[n % 2].voidSource({ sourceKey, reason: "early" }));
        isQueued = true;
        assert.deepEqual(await tally([...transactions, ...grants, ...voids]), { applied: 110, Error: 10, voided: 6 });
        assert.equal(await goldOf(game, ...players), 110 * 500);
    });
}

test("TypeORM: a void waits for a locked player without aborting its transaction", async () => {
    const { player, event } = quest();
    const startRefund = prepared(() =>
        runInTransaction(() => onTypeOrm().voidEvent({ player, event, reason: "refunded" })),
    );
    const waiter =
        "SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query_start < now() - interval '200 ms'";
    const [refund] = await runInTransaction(async () => {
        await onTypeOrm().grant(quest(player));
        const call = startRefund();
        await Promise.race([call, until(async () => (await game.pool.query(waiter)).rows.length > 0)]);
        return [call];
    });
    assert.equal((await refund).outcome, "reversed");
    assert.equal(await goldOf(game, player), 0);
});

const tenant = new AsyncLocalStorage<number>();
const pools = games.map(({ pool }) => pool);
const chosen = <T>(choices: T[]): T => choices[tenant.getStore() ?? 0];
const newPool = (): pg.Pool => new pg.Pool({ connectionString: game.url, allowExitOnIdle: true });

function proxyOf<T extends object>(choices: T[]): T {
    return new Proxy(choices[0], {
        get(_, key): unknown {
            const value: unknown = Reflect.get(chosen(choices), key);
            return typeof value === "function" ? value.bind(chosen(choices)) : value;
        },
    });
}

function prismaOn(t: TestContext, pool: pg.Pool): PrismaClient {
    const prisma = new PrismaClient({ adapter: new PrismaPg(pool) });
    t.after(() => prisma.$disconnect());
    return prisma;
}

class TenantPool extends pg.Pool {
    override connect(): Promise<pg.PoolClient> {
        return chosen(pools).connect();
    }
}

const query: QueryFunction = (text, values) => chosen(pools).query(text, values);
const ROUTERS: Record<string, (t: TestContext) => Database | QueryFunction> = {
    "a query function": () => query,
    "a proxy of a pool": () => proxyOf(pools),
    "a subclass": () => new TenantPool({ connectionString: game.url }),
    "a replaced connect": () => Object.assign(newPool(), { connect: () => chosen(pools).connect() }),
    "a replaced query": () => Object.assign(newPool(), { query }),
    "Drizzle on a proxy": () => drizzle({ client: proxyOf(pools) }),
    "a proxy of Drizzle": () => proxyOf(pools.map((pool) => drizzle({ client: pool }))),
    "a proxy of postgres.js"(t) {
        const choices = games.map(({ url }) => postgres(url));
        t.after(() => Promise.all(choices.map((sql) => sql.end())));
        return proxyOf(choices);
    },
    "Prisma on a proxy": (t) => prismaOn(t, proxyOf(pools)),
    "a proxy of Prisma": (t) => proxyOf(pools.map((pool) => prismaOn(t, pool))),
    "an extension of Prisma"(t) {
        const choices = pools.map((pool) => prismaOn(t, pool));
        return choices[0].$extends({
            query: { $queryRawUnsafe: ({ args }) => chosen(choices).$queryRawUnsafe(...(args as [string])) },
        });
    },
};

for (const [name, router] of Object.entries(ROUTERS)) {
    test(`${name} chooses each call's tenant`, async (t) => {
        const ledger = new Ledger(client, router(t));
        const players = newPlayers(12);
        const inBoth = (call: (player: string, index: number) => Promise<unknown>): Promise<unknown> =>
            Promise.all(players.flatMap((player) => [0, 1].map((index) => tenant.run(index, call, player, index))));
        const balances = (): Promise<number[]> => Promise.all(games.map((each) => goldOf(each, ...players)));

        await inBoth((player, index) => ledger.grant({ player, event: `quest-${index}`, items: { gold: 1 + index } }));
        assert.deepEqual(await balances(), [12, 24]);
        await inBoth((player, index) => ledger.voidEvent({ player, event: `quest-${index}`, reason: "refunded" }));
        assert.deepEqual(await balances(), [0, 0]);
    });
}

test("each tenant's search path finds its own ledger", async () => {
    const { url, pool } = await emptyDatabase();
    const schemas = ["world1", "world2"];
    for (const schema of schemas) await new Ledger(null, pool, { schema }).installSchema();
    const choices = schemas.map(
        (schema) => new pg.Pool({ connectionString: url, options: `-c search_path=${schema}`, allowExitOnIdle: true }),
    );
    const ledger = new Ledger(client, proxyOf(choices));
    const { player, event } = quest();
    for (const [index, schema] of schemas.entries()) {
        await tenant.run(index, () => ledger.grant(quest(player)));
        assert.deepEqual((await new Ledger(null, pool, { schema }).get({ player, event }))?.items, { gold: 500n });
    }
});

test("a call does not join a transaction that may be another tenant's", async () => {
    const ledger = new Ledger(client, new TenantPool({ connectionString: game.url }));
    const reward = quest();
    await ledger.transaction(newId(), () => tenant.run(1, () => ledger.grant(reward)));
    assert.deepEqual(await Promise.all(games.map((each) => goldOf(each, reward.player))), [0, 500]);
});

test("a pool that is patched later, or opted out, shares no statement", async (t) => {
    const commits = async (ledger: Ledger): Promise<number> => {
        const players = newPlayers(3);
        await Promise.all(players.map((player) => ledger.grant(quest(player))));
        return commitsOf(game, players);
    };
    const ledger = new Ledger(null, game.pool);
    assert.equal(await commits(ledger), 1);
    assert.equal(await commits(new Ledger(null, game.pool, { shareStatements: false })), 3);
    assert.equal(
        await commits(
            new Ledger(
                null,
                newPool().on("acquire", () => undefined),
            ),
        ),
        3,
    );
    t.mock.method(pg.Client.prototype, "query");
    assert.equal(await commits(ledger), 3);
});
