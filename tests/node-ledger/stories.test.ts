// Runs reward-ledger/tests/data/stories.json, as the Rust and Java clients do. Rust's stories.rs describes the format.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { type Attempt, type CheckoutSettings, Ledger, type LedgerTransaction, type Reply } from "fence-client";
import pg from "pg";

import { client, newId, open } from "./fixture.js";
import { APPROVING, createGame, goldOf, retried, until } from "./game.js";

type Place = "player_transaction" | "price" | "record";
type Write = "grant" | "spend" | "void_event" | "void_source" | "refund_part" | "player_transaction";

/** A step has only its own fields. */
interface Step {
    step: "sql" | "wait_for" | "reply" | "cancel" | "sweep";
    sql: string;
    look_up?: "finds" | "hangs";
    expect: string;
}

interface Stories {
    tables: string;
    new_order: string;
    inner_writes: { places: Place[]; gold_after: Record<Write, number> };
    idle_limits: { session: string; timeout_ms?: number; transaction: string }[];
    hung_transactions: { name: string; timeout_ms: number; sql?: string; may_have_applied: boolean }[];
    stuck_gateways: { name: string; steps: Step[]; gold: number }[];
}

const NEVER = new Promise<never>(() => undefined);
const stories = JSON.parse(readFileSync("stories.json", "utf8")) as Stories;
const game = await createGame();
const ledger = new Ledger(client, game.url);
const admin = new pg.Pool({ connectionString: game.url, options: "-csearch_path=public,ledger", allowExitOnIdle: true });
await admin.query(stories.tables);

async function playerWith500(): Promise<string> {
    const player = newId();
    await ledger.grant({ player, event: "pack", items: { gold: 500 }, sourceKey: player });
    return player;
}

/** Spends 100 of the sender's gold in this place, and then runs `next` there. */
function spendIn(on: Ledger, place: Place, sender: string, next: (tx: LedgerTransaction) => unknown): Promise<unknown> {
    const work = async (tx: LedgerTransaction) => {
        await tx.spend({ player: sender, event: "gift", cost: { gold: 100 } });
        await next(tx);
        return APPROVING.price();
    };
    if (place === "player_transaction") return on.playerTransaction(sender, work);
    return on.checkout({ ...APPROVING, kind: place, record: () => undefined, [place]: work }).pay({ order: sender });
}

function writeBeside(write: Write, player: string): Promise<unknown> {
    const [gift, gold, reason] = [{ player, event: "gift" }, { gold: 100 }, "refunded"];
    const writes = {
        grant: () => ledger.grant({ ...gift, items: gold }),
        spend: () => ledger.spend({ ...gift, cost: gold }),
        void_event: () => ledger.voidEvent({ player, event: "pack", reason }),
        void_source: () => ledger.voidSource({ sourceKey: player, reason }),
        refund_part: () => ledger.refundPart({ sourceKey: player, refunded: 1, price: 2, reason }),
        player_transaction: () => ledger.playerTransaction(player, (tx) => tx.grant({ ...gift, items: gold })),
    };
    return writes[write]();
}

for (const place of stories.inner_writes.places) {
    for (const write of Object.keys(stories.inner_writes.gold_after) as Write[]) {
        test(`${write} on the ledger never commits beside ${place}`, async () => {
            for (const fails of [true, false]) {
                const [sender, friend] = [await playerWith500(), await playerWith500()];
                const gift = spendIn(ledger, place, sender, async () => {
                    await writeBeside(write, friend).catch(() => undefined);
                    if (fails) throw new Error("the work fails");
                });
                await assert.rejects(gift);
                assert.deepEqual([await goldOf(game, sender), await goldOf(game, friend)], [500, 500]);
            }
        });
    }

    for (const { session, timeout_ms, transaction } of stories.idle_limits) {
        test(`${place} has an idle limit of ${transaction} for ${session} and ${timeout_ms ?? "the default"}`, async (t) => {
            const setting = "idle_in_transaction_session_timeout";
            const database = { connectionString: game.url, options: `-c${setting}=${session}` };
            const limited = open(t, database, { transactionTimeoutMs: timeout_ms });
            const sender = await playerWith500();
            await spendIn(limited, place, sender, async (tx) => {
                assert.deepEqual(await tx.query(`SHOW ${setting}`), [{ [setting]: transaction }]);
            });
            assert.equal(await goldOf(game, sender), 400);
        });
    }
}

for (const { name, timeout_ms, sql, may_have_applied } of stories.hung_transactions) {
    test(`a hung transaction frees its player: ${name}`, async (t) => {
        const limited = open(t, game.url, { transactionTimeoutMs: timeout_ms, callTimeoutMs: 2 * timeout_ms });
        const player = await playerWith500();
        const hung = spendIn(limited, "player_transaction", player, (tx) => (sql ? tx.query(sql) : NEVER));
        if (may_have_applied) {
            await assert.rejects(hung, { name: "OutcomeUnknownError", retryable: true });
        } else {
            await assert.rejects(hung, { name: "TransactionTimeoutError", retryable: true, message: /transactionTimeoutMs/ });
            await retried(() => ledger.voidSource({ sourceKey: player, reason: "refunded" }));
        }
        await ledger.grant({ player, event: "next", items: { gold: 1 } });
        assert.equal(await goldOf(game, player), may_have_applied ? 501 : 1);
    });
}

for (const { name, steps, gold } of stories.stuck_gateways) {
    test(`a stuck gateway frees the order: ${name}`, async () => {
        await admin.query(stories.new_order);
        const [order, player] = ["order-7", newId()];
        const approval = ({ attemptId }: Attempt): Reply => ({ result: "approved", reference: attemptId, amount: 1 });
        let reply = (): void => assert.fail("nothing was charged");
        let lookUp: Step["look_up"];
        const settings: CheckoutSettings = {
            gateway: {
                name: "stuck",
                keyLifetimeMs: 86_400_000,
                lookupLagMs: 60_000,
                charge: (attempt) => new Promise((resolve) => (reply = () => resolve(approval(attempt)))),
                status: (attempt) => (lookUp === "hangs" ? NEVER : lookUp === "finds" ? approval(attempt) : null),
                cancel: () => assert.fail("the attempt is not pending"),
            },
            price: async (tx) =>
                (await tx.query("SELECT FROM orders WHERE awaits_payment")).length > 0 ? APPROVING.price() : null,
            async record(tx) {
                await tx.grant({ player, event: "pack", items: { gold: 500 } });
                await tx.update("UPDATE orders SET awaits_payment = false");
            },
        };
        const impatient = ledger.checkout({ ...settings, gateway: { ...settings.gateway, replyTimeoutMs: 50 } });
        await assert.rejects(impatient.pay({ order }), { name: "OutcomeUnknownError", message: /replyTimeoutMs/ });

        const checkout = ledger.checkout(settings);
        for (const { step, sql, look_up, expect } of steps) {
            lookUp = look_up;
            const sweeping = look_up === "hangs" ? impatient : checkout;
            const actions = {
                sql: () => admin.query(sql),
                wait_for: () => until(async () => (await admin.query(sql)).rows.length > 0),
                reply,
                cancel: async () => assert.equal((await checkout.cancel(order)).outcome, expect),
                sweep: async () => assert.equal((await sweeping.finishAbandoned(0))[0].outcome, expect),
            };
            await actions[step]();
        }
        assert.equal(await goldOf(game, player), gold);
    });
}

test("a reply timeout must fit a timer", () => {
    for (const replyTimeoutMs of [0, 2 ** 31]) {
        const gateway = { ...APPROVING.gateway, replyTimeoutMs };
        assert.throws(() => ledger.checkout({ ...APPROVING, gateway, record: () => undefined }), /replyTimeoutMs/);
    }
});
