// Runs each seller's example for three months, and then the manual's command on the seller's files.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";

import { Environment } from "@apple/app-store-server-library";

import { handleNotification, syncPurchase } from "./app-store.js";
import { AppleMock } from "./apple-mock.js";
import { newId } from "./fixture.js";
import { goldOf } from "./game.js";
import { type Order, newToken, purchaseOf, takeBack } from "./google-play.js";
import { REWARD_LEDGER } from "./mixed-processes.js";
import { game, ledger, Sale } from "./stripe-fixture.js";

const MONTHS = ["2025-10", "2025-11", "2025-12"];
const page = readFileSync("sellers.md", "utf8");
const cwd = mkdtempSync(join(tmpdir(), "sellers-"));
after(() => rmSync(cwd, { recursive: true }));

// All three sellers share the ledger, whose clock a test sets.
await game.pool.query(`
    CREATE TABLE today AS SELECT 0::bigint AS ms;
    CREATE OR REPLACE FUNCTION ledger.reward_now_ms() RETURNS bigint LANGUAGE sql AS 'SELECT ms FROM public.today'`);

let month = "";

async function begin(next: string): Promise<void> {
    month = next;
    await game.pool.query("UPDATE today SET ms = $1", [Date.parse(`${month}-15`)]);
}

/** Runs the command under a heading of the manual, for these months. */
function run(heading: string, months: string[]): { status: number | null; stdout: string; stderr: string } {
    const command = page.split(`## ${heading}\n`)[1].split("```shell\nreward-ledger")[1].split("\n```")[0];
    const period = months.length === 1 ? `--period ${months[0]}` : `--from ${months[0]} --to ${String(months.at(-1))}`;
    const words = command.replace("--period 2026-12", period).replace(/\w+\.csv/, months.map((it) => `${it}.csv`).join(" "));
    return spawnSync("sh", ["-c", `"$0" ${words} --csv --store "$1"`, REWARD_LEDGER, game.url], { cwd, encoding: "utf8" });
}

/** A seller's monthly files. */
class Books {
    readonly #rows: [month: string, line: string][] = [];

    constructor(
        private readonly heading: string,
        private readonly header: string,
    ) {}

    add(id: string, ...types: string[]): void {
        for (const type of types) this.#rows.push([month, `${id},${type}\n`]);
    }

    /** The exit code, and then each line's difference and source key. */
    compare(...months: string[]): unknown[] {
        for (const name of months) {
            const lines = this.#rows.filter(([of]) => of === name).map(([, line]) => line);
            writeFileSync(join(cwd, `${name}.csv`), `${this.header}\n${lines.join("")}`);
        }
        const { status, stdout } = run(this.heading, months);
        const lines = stdout.trimEnd().split("\n").slice(1);
        return [status, ...lines.map((line) => line.split(",", 2).join(" "))];
    }
}

const google = new Books("Google Play", "Description,Transaction Type");

test("Google Play: one-time purchases, a promo code, a subscription and chargebacks", async () => {
    const [player, purchaseToken] = [newId(), newToken()];
    const charged: Order[] = [];
    for (const [number, name] of MONTHS.entries()) {
        await begin(name);
        const bought = { purchaseToken: newToken(), orderId: `GPA.3300-0000-0000-0000${number}` };
        const renewal = { purchaseToken, orderId: `GPA.3301-0000-0000-00000..${number}` };
        await ledger.grant(purchaseOf(player, "one-time", { purchaseToken: newToken() }));
        await ledger.grant(purchaseOf(player, "one-time", bought));
        await ledger.grant(purchaseOf(player, "subscription", renewal));
        for (const { orderId } of [bought, renewal]) google.add(orderId, "Charge", "Google fee");
        charged.push(bought, renewal);
        if (number === 0) continue;
        const voided = charged[number - 1];
        google.add(String(voided.orderId), "Charge refund", "Google fee refund");
        await takeBack(ledger, voided);
    }
    assert.equal(await goldOf(game, player), 7 * 500);
    for (const name of MONTHS) assert.deepEqual(google.compare(name), [0], name);
});

test("App Store: the report counts what Apple sold and refunded", async () => {
    const [production, sandbox] = [new AppleMock(Environment.PRODUCTION), new AppleMock(Environment.SANDBOX)];
    const player = randomUUID();
    const store = { production, sandbox, reviewers: new Set<string>([player]) };
    const sale = () => ({ transactionId: newId(), appAccountToken: player, productId: "com.example.gold500" });
    const sales = [sale(), sale(), sale(), sale(), sale(), sale()];
    const refund = (index: number, revocationPercentage: number): Promise<void> => {
        const refunded = production.put({ ...sales[index], revocationDate: 1, revocationPercentage });
        return handleNotification(ledger, store, production.notification("REFUND", refunded));
    };
    for (const [number, bought] of [sales.slice(0, 3), sales.slice(3, 5), sales.slice(5)].entries()) {
        await begin(MONTHS[number]);
        for (const transaction of bought) await syncPurchase(ledger, store, player, production.put(transaction));
        await syncPurchase(ledger, store, player, sandbox.put(sale()));
        for (let index = 0; index < number; index++) {
            for (const percentage of [30_000, 100_000]) await refund(2 * number + index - 2, percentage);
        }
    }
    assert.equal(await goldOf(game, player), 6 * 500);
    const counts = MONTHS.map((name) => run("App Store", [name]).stderr.trimEnd().split(": ").at(-1));
    assert.deepEqual(counts, [
        "3 purchases, 0 refunded purchases",
        "2 purchases, 1 refunded purchase",
        "1 purchase, 2 refunded purchases",
    ]);
});

test("Stripe: disputes that span months, lost notices, and a chargeback behind a partial refund", async () => {
    const [october, november, december] = MONTHS;
    const books = new Books("Stripe", "payment_intent_id,reporting_category");
    const sell = async (losesReplies = false) => {
        const sale = await Sale.open();
        sale.mock.losesReplies = losesReplies;
        await sale.pay("visa");
        sale.mock.losesReplies = false;
        const [intent] = sale.mock.intents;
        books.add(intent.id, "charge", "fee");
        return { sale, mock: sale.mock, intent };
    };

    await begin(october);
    const [lost, won, refunded, partly] = [await sell(), await sell(), await sell(), await sell()];
    const disputes = [lost, won].map(({ mock, intent }) => mock.dispute(intent, "needs_response"));
    for (const { sale, intent } of [lost, won]) {
        books.add(intent.id, "dispute");
        await sale.deliver();
    }
    assert.deepEqual(books.compare(october), [0]);

    await begin(november);
    lost.mock.closeDispute(disputes[0], "lost");
    won.mock.closeDispute(disputes[1], "won");
    books.add(won.intent.id, "dispute_reversal");
    partly.mock.refund(partly.intent, 490);
    books.add(partly.intent.id, "refund");
    for (const { sale } of [lost, won, partly]) await sale.deliver();
    // The notices of these three are lost.
    const late = await sell(true);
    refunded.mock.refund(refunded.intent);
    books.add(refunded.intent.id, "refund");
    partly.mock.dispute(partly.intent, "needs_response");
    books.add(partly.intent.id, "dispute");
    assert.deepEqual(
        books.compare(november).sort(),
        [
            4,
            `not_compared ${partly.intent.id}`,
            `refunded_not_taken_back ${refunded.intent.id}`,
            `sold_not_granted ${late.intent.id}`,
        ],
    );

    await begin(december);
    for (const { sale } of [late, refunded, partly]) await sale.deliver();
    assert.equal(books.compare(december).length, 1 + 3);
    assert.deepEqual(books.compare(november, december), [0]);
    assert.deepEqual(books.compare(...MONTHS), [0]);
    assert.deepEqual(books.compare(october), [0]);
    const gold = [lost, won, refunded, partly, late].map(({ sale }) => goldOf(game, sale.order));
    assert.deepEqual(await Promise.all(gold), [0, 500, 0, 0, 500]);
    assert.deepEqual(google.compare(...MONTHS), [0]);
});
