// Every result passes through JSON.stringify, with its amounts as strings.

import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { inspect } from "node:util";

import { Queue, QueueEvents, Worker } from "bullmq";
import Fastify from "fastify";
import { type Attempt, type CallMetric, Ledger } from "fence-client";

import { client, newId } from "./fixture.js";
import { createGame, goldOf, quest, sword } from "./game.js";

const REDIS_PORT = Number(process.env.LEASE_TEST_REDIS_PORT);
const game = await createGame();
const ledger = new Ledger(client, game.url);
const reason = "refunded";
const price = () => ({ amount: 4900, currency: "USD" });

function viaJson<T>(value: T): T {
    return JSON.parse(JSON.stringify(value)) as T;
}

/** Returns a function that runs its argument as a BullMQ job, and returns the job's stored result. */
function bullMq(t: TestContext): <T>(handler: () => Promise<T>) => Promise<T> {
    const connection = { host: "127.0.0.1", port: REDIS_PORT };
    const handlers: (() => Promise<unknown>)[] = [];
    const queue = new Queue<number>("rewards", { connection });
    const events = new QueueEvents("rewards", { connection, lastEventId: "0" });
    const worker = new Worker<number>("rewards", ({ data }) => handlers[data](), { connection });
    t.after(() => Promise.all([worker.close(), events.close(), queue.close()]));
    return async <T>(handler: () => Promise<T>) => {
        const job = await queue.add("reward", handlers.push(handler) - 1);
        return (await job.waitUntilFinished(events)) as T;
    };
}

test("a BullMQ handler returns each reward call's result", { skip: !REDIS_PORT }, async (t) => {
    const asJob = bullMq(t);
    const player = newId();
    const key = { player, event: "shop:1" };

    assert.deepEqual((await asJob(() => ledger.grant({ ...quest(player), sourceKey: player }))).balances, {
        gold: "500",
    });
    assert.deepEqual((await asJob(() => ledger.spend(sword(player)))).balances, { gold: "400", sword: "1" });
    const { cost, items, grantedAt } = (await asJob(() => ledger.get(key))) ?? assert.fail();
    assert.deepEqual([cost, items], [{ gold: "100" }, { sword: "1" }]);
    assert.equal(grantedAt, (await ledger.get(key))?.grantedAt?.toISOString());
    assert.deepEqual((await asJob(() => ledger.voidSource({ sourceKey: player, reason }))).owed, { gold: "500" });
    const refund = await asJob(() => ledger.playerTransaction(player, (tx) => tx.voidEvent({ ...key, reason })));
    assert.deepEqual([refund.outcome, refund.balances], ["reversed", { gold: "500", sword: "0" }]);
    assert.equal(await goldOf(game, player), 500);
});

test("amounts stay bigints, and serialize in a copy, by themselves and in a metric", async () => {
    const metrics: CallMetric[] = [];
    const measured = new Ledger(client, game.url, { onMetric: (metric) => metrics.push(metric) });
    const { player, event } = quest();
    const result = await measured.grant(quest(player));
    assert.deepEqual(result.balances, { gold: 500n });
    assert.deepEqual([viaJson({ ...result }).balances, viaJson(result.balances)], [{ gold: "500" }, { gold: "500" }]);
    await measured.spend(sword(player));
    await measured.voidEvent({ player, event, reason });
    assert.deepEqual(viaJson(metrics).at(-1)?.owed, { gold: "500" });
});

test("the application's own BigInt.prototype.toJSON holds", async (t) => {
    const player = newId();
    await ledger.grant(quest(player));
    const result = await ledger.spend(sword(player));
    Reflect.set(BigInt.prototype, "toJSON", function (this: bigint) {
        return Number(this);
    });
    t.after(() => Reflect.deleteProperty(BigInt.prototype, "toJSON"));
    assert.deepEqual(viaJson(result).balances, { gold: 400, sword: 1 });
    assert.deepEqual(viaJson(result.balances), { gold: 400, sword: 1 });
    assert.deepEqual(viaJson(await ledger.get({ player, event: "shop:1" }))?.cost, { gold: 100 });
});

test("an item can have any name", async () => {
    const result = await ledger.grant({ ...quest(), items: { toJSON: 1, cause: 2 } });
    assert.deepEqual(result.balances, { toJSON: 1n, cause: 2n });
    assert.deepEqual(viaJson(result).balances, { toJSON: "1", cause: "2" });
});

test("a payment's results serialize, even if the gateway's exception has a cycle", async () => {
    const order = newId();
    const timeout = new Error("timed out");
    const fail = (): Promise<never> => Promise.reject(Object.assign(timeout, { request: { error: timeout } }));
    let status = (): Promise<{ result: "approved"; amount: number }> => fail();
    const checkout = ledger.checkout({
        gateway: { name: "json", keyLifetimeMs: 0, charge: fail, status: () => status() },
        price,
        record: (tx, attempt) => tx.grant({ ...quest(order), items: { gold: viaJson(attempt).amount } }),
    });

    for (const { attempt, cause } of viaJson([await checkout.pay({ order }), ...(await checkout.finishAbandoned(0))]))
        assert.deepEqual([attempt?.amount, cause], ["4900", { name: "Error", message: "timed out" }]);
    const lists = [await checkout.attempts(order), await ledger.openPayments()];
    for (const [{ amount }] of viaJson(lists)) assert.equal(amount, "4900");

    status = () => Promise.resolve({ result: "approved", amount: 4900 });
    assert.equal(viaJson(await checkout.pay({ order })).outcome, "approved");
    assert.equal(await goldOf(game, order), 4900);
});

test("a card's token is in no result's JSON or log line, but the gateway gets it", async () => {
    const [order, data] = [newId(), "tok_secret"];
    const sent: (string | null)[] = [];
    const pending = (attempt: Attempt) => {
        sent.push(viaJson(attempt).data);
        return { result: "pending" as const };
    };
    const checkout = ledger.checkout({
        gateway: { name: "tokens", keyLifetimeMs: 0, charge: pending, status: pending, cancel: pending },
        price,
        record: () => undefined,
    });
    const paid = await checkout.pay({ order, data });
    const results = [
        ...[paid, { ...paid }, paid.attempt],
        await checkout.notify({ order, attemptId: paid.attempt?.attemptId }),
        await checkout.cancel(order),
        await checkout.finishAbandoned(0),
        await checkout.attempts(order),
        await ledger.openPayments(),
    ];
    for (const text of results.flatMap((result) => [JSON.stringify(result), inspect(result)])) {
        assert(text.includes(order) && !text.includes(data), text);
    }
    assert.deepEqual(new Set([paid.attempt?.data, ...sent]), new Set([data]));
});

test("Fastify writes an amount whose schema is a string, and fails after the sale if that has alternatives", async () => {
    const sell = async (gold: object): Promise<[status: number, body: unknown, gold: number]> => {
        const [app, player] = [Fastify(), newId()];
        await ledger.grant(quest(player));
        const response = { 200: { type: "object", properties: { gold } } };
        app.post("/sword", { schema: { response } }, async () => {
            const { balances } = await ledger.spend({ player, event: "sword", cost: { gold: 100 } });
            return { gold: balances?.gold };
        });
        const reply = await app.inject({ method: "POST", url: "/sword" });
        return [reply.statusCode, reply.json<{ gold?: unknown }>().gold, await goldOf(game, player)];
    };
    assert.deepEqual(await sell({ type: "string" }), [200, "400", 400]);
    assert.deepEqual(await sell({ anyOf: [{ type: "string" }, { type: "integer" }] }), [500, undefined, 400]);
    assert.deepEqual(await sell({ type: ["string", "null"] }), [500, undefined, 400]);
});
