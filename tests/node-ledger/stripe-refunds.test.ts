// What the buyer of the Stripe example has after refunds and disputes. Each order is 500 gold for 4,900 cents.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

import { NotGrantedError, WalletRejectedError } from "fence-client";

import { newId, open } from "./fixture.js";
import { goldOf } from "./game.js";
import { REWARD_LEDGER } from "./mixed-processes.js";
import { reconcile } from "./purchases.js";
import { purchaseOf } from "./refunds.js";
import { game, ledger, Sale, withSale } from "./stripe-fixture.js";
import type { DisputeFields, Intent } from "./stripe-mock.js";

/** Delivers the waiting events, newest first, and then all of them again. */
async function goldAfterEvents(sale: Sale): Promise<number> {
    const events = sale.mock.events.splice(0);
    await sale.deliver([...events].reverse().concat(events));
    return goldOf(game, sale.order);
}

function withPurchase(name: string, body: (sale: Sale, intent: Intent) => Promise<void>): void {
    withSale(name, async (sale) => {
        await sale.pay("visa");
        await body(sale, sale.mock.intents[0]);
    });
}

for (const end of ["refund", "dispute"]) {
    withPurchase(`partial refunds take their share once, and a ${end} takes the rest`, async (sale, intent) => {
        for (const amount of [490, 490, 490]) sale.mock.refund(intent, amount);
        assert.equal(await goldAfterEvents(sale), 350);

        // A player who has other gold would show a second taking.
        await ledger.grant({ player: sale.order, event: "quest-1", items: { gold: 1000 } });
        sale.mock.refund(intent, 980);
        if (end === "refund") sale.mock.refund(intent);
        else sale.mock.dispute(intent, "lost");
        assert.equal(await goldAfterEvents(sale), 1000);
    });
}

withPurchase("the refund of another environment's order is ignored", async (sale, intent) => {
    Object.assign(intent.metadata, { order: "elsewhere", attemptId: "another" });
    sale.mock.refund(intent);
    assert.equal(await goldAfterEvents(sale), 500);
});

withPurchase("the refund of a deleted order fails", async (sale, intent) => {
    await sale.query("DELETE FROM orders WHERE id = $1");
    sale.mock.events.length = 0;
    sale.mock.refund(intent);
    await assert.rejects(goldAfterEvents(sale), /is missing/);
});

const prevention = (type: string): DisputeFields => ({ payment_method_details: { card: { case_type: type } } });
const DISPUTES: [status: string, fields: DisputeFields, gold: number][] = [
    ["needs_response", {}, 0],
    ["under_review", { amount: 1470 }, 350],
    ["warning_needs_response", {}, 500],
    ["warning_under_review", {}, 500],
    ["won", {}, 500],
    ["warning_closed", {}, 500],
    ["lost", {}, 0],
    ["lost", { amount: 1470 }, 350],
    ["lost", { amount: 5000 }, 0],
    ["lost", { amount: 1470, currency: "eur" }, 0],
    ["prevented", prevention("block"), 500],
    ["prevented", prevention("resolution"), 0],
    ["prevented", { ...prevention("resolution"), amount: 1470 }, 350],
];

for (const [status, fields, gold] of DISPUTES) {
    withPurchase(`a ${status} dispute with ${JSON.stringify(fields)} leaves ${gold} gold`, async (sale, intent) => {
        sale.mock.dispute(intent, status, fields);
        assert.deepEqual([await goldAfterEvents(sale), await sale.states()], [gold, ["approved"]]);
    });
}

withPurchase("refunds before and after a lost dispute add to its share", async (sale, intent) => {
    sale.mock.refund(intent, 980);
    assert.equal(await goldAfterEvents(sale), 400);
    sale.mock.dispute(intent, "lost", { amount: 1470 });
    assert.equal(await goldAfterEvents(sale), 250);
    sale.mock.refund(intent, 490);
    assert.equal(await goldAfterEvents(sale), 200);
});

withPurchase("a refund that is canceled or fails returns the gold, and the next one takes it", async (sale, intent) => {
    for (const status of ["canceled", "failed"] as const) {
        const refund = sale.mock.refund(intent);
        const notice = sale.mock.events.slice(-1);
        assert.equal(await goldAfterEvents(sale), 0);
        sale.mock.endRefund(refund, status);
        assert.equal(await goldAfterEvents(sale), 500);
        await sale.deliver(notice);
        assert.equal(await goldOf(game, sale.order), 500);
    }
    sale.mock.refund(intent, 1470);
    assert.equal(await goldAfterEvents(sale), 350);
    sale.mock.refund(intent);
    assert.equal(await goldAfterEvents(sale), 0);
});

withPurchase("a canceled partial refund returns its share once, also to an empty wallet", async (sale, intent) => {
    sale.mock.refund(intent, 490);
    const refund = sale.mock.refund(intent, 1470);
    assert.equal(await goldAfterEvents(sale), 300);
    await ledger.spend({ player: sale.order, event: "shop:1", cost: { gold: 300 } });
    sale.mock.endRefund(refund, "canceled");
    await Promise.all([0, 1, 2].map(() => sale.deliver(sale.mock.events)));
    assert.equal(await goldOf(game, sale.order), 150);
});

function operator(...args: string[]): string {
    return execFileSync(REWARD_LEDGER, [...args, "--store", game.url], { encoding: "utf8", stdio: "pipe" });
}

/** Throws if a balance differs from the ledger. */
function auditWallet(): void {
    operator("audit", "--wallet", "SELECT player, item, balance FROM wallet");
}

async function owedBy(sale: Sale): Promise<{ id: string; gold: number }[]> {
    const rows = await sale.query("SELECT id, amount FROM ledger.ledger_owed() WHERE player_id = $1");
    return rows.map(({ id, amount }) => ({ id: String(id), gold: -Number(amount) }));
}

async function goldAndDebt(sale: Sale): Promise<[gold: number, owed: number]> {
    const gold = await goldAfterEvents(sale);
    return [gold, (await owedBy(sale)).reduce((sum, debt) => sum + debt.gold, 0)];
}

/** The wallet allows no debt, so it rejects the last refund, which the seller then cancels. */
const REJECTED: [spent: number, refunds: number[], before: [number, number], after: [number, number]][] = [
    [300, [4900], [200, 500], [200, 0]],
    [400, [1470], [100, 150], [100, 0]],
    [300, [490, 4410], [150, 450], [150, 0]],
    [400, [1470, 3430], [100, 500], [100, 150]],
];

for (const [spent, amounts, before, after] of REJECTED) {
    const name = `after ${spent} gold are spent, canceling the last refund of ${amounts.join(" and ")} pays nothing twice`;
    withPurchase(name, async (sale, intent) => {
        const player = sale.order;
        await ledger.spend({ player, event: "shop:1", cost: { gold: spent } });
        for (const amount of amounts.slice(0, -1)) sale.mock.refund(intent, amount);
        await goldAfterEvents(sale);
        for (let round = 0; round < 2; round++) {
            const refund = sale.mock.refund(intent, amounts.at(-1));
            assert.deepEqual(await goldAndDebt(sale), before);
            sale.mock.endRefund(refund, "canceled");
            assert.deepEqual(await goldAndDebt(sale), after);
        }

        await ledger.grant({ player, event: "quest-1", items: { gold: 1000 } });
        for (const { id } of await owedBy(sale)) operator("outbox", "retry", id);
        sale.mock.refund(intent);
        assert.deepEqual(await goldAndDebt(sale), [1000 - spent, 0]);
        auditWallet();
    });
}

withPurchase("a forgiven refund that is canceled grants nothing until it is retried", async (sale, intent) => {
    await ledger.spend({ player: sale.order, event: "shop:1", cost: { gold: 300 } });
    const refund = sale.mock.refund(intent);
    await sale.deliver();
    const [{ id }] = await owedBy(sale);
    operator("outbox", "discard", id, "--reason", "forgiven");
    sale.mock.endRefund(refund, "canceled");
    await assert.rejects(sale.deliver(sale.mock.events), /outbox retry ID --reason/);
    assert.equal(await goldOf(game, sale.order), 200);

    assert.match(operator("outbox", "list", "--all", "--player", sale.order), /discarded/);
    // The wallet rejects it again, which makes it owed.
    assert.throws(() => operator("outbox", "retry", id, "--reason", "the refund was canceled"), { status: 3 });
    assert.deepEqual(await goldAndDebt(sale), [200, 0]);
    auditWallet();
});

withPurchase("a webhook that has read a refund does not outlast the refund's cancellation", async (sale, intent) => {
    const refund = sale.mock.refund(intent);
    let cancellation: Promise<void> | undefined;
    const cancel = (): Promise<void> => {
        sale.mock.endRefund(refund, "canceled");
        cancellation = sale.deliver();
        return Promise.resolve();
    };
    // The first request reads the intent, and the second its refunds.
    const skip = (): Promise<unknown> => Promise.resolve((sale.mock.pause = { when: "after", during: cancel }));
    sale.mock.pause = { when: "after", during: skip };
    await sale.deliver(sale.mock.events.splice(0).slice(-1));
    assert(cancellation);
    await cancellation;
    assert.equal(await goldOf(game, sale.order), 500);
});

withPurchase("an operator's void stays, whatever Stripe reports", async (sale, intent) => {
    await ledger.voidSource({ sourceKey: intent.id, reason: "fraud" });
    sale.mock.dispute(intent, "won");
    assert.equal(await goldAfterEvents(sale), 0);
});

/** Support takes back 250 of the 500 gold. */
function takeHalf(sourceKey: string): void {
    operator("void", "--source-key", sourceKey, "--refunded", "1", "--price", "2", "--reason", "goodwill");
}

withPurchase("an operator's partial refund stays when the shop wins a dispute", async (sale, intent) => {
    takeHalf(intent.id);
    sale.mock.dispute(intent, "won");
    assert.equal(await goldAfterEvents(sale), 250);
    assert.equal(await ledger.get({ player: sale.order, event: `purchase:${intent.id}:v2` }), null);
});

for (const isFirst of [true, false]) {
    const name = `an operator's partial refund ${isFirst ? "before" : "after"} Stripe's stays when Stripe's are canceled`;
    withPurchase(name, async (sale, intent) => {
        if (isFirst) takeHalf(intent.id);
        const small = sale.mock.refund(intent, 1470);
        await goldAfterEvents(sale);
        if (!isFirst) takeHalf(intent.id);
        // The operator's entry is not on the first page of the history.
        const items = Object.fromEntries(Array.from({ length: 32 }, (_, index) => [`card-${index}`, 1]));
        for (let pack = 0; pack < 16; pack++) await ledger.grant({ player: sale.order, event: `pack-${pack}`, items });

        for (const [amount, gold] of [[1960, 150] as const, [3430, 0] as const]) {
            const refund = sale.mock.refund(intent, amount);
            assert.equal(await goldAfterEvents(sale), gold);
            sale.mock.endRefund(refund, "canceled");
            assert.equal(await goldAfterEvents(sale), 250);
        }
        sale.mock.endRefund(small, "canceled");
        assert.equal(await goldAfterEvents(sale), 250);
        auditWallet();
    });
}

test("an operator's refund that arrives while the history is read stays, on a single connection", async (t) => {
    const single = open(t, { connectionString: game.url, max: 1 });
    const purchase = purchaseOf(newId(), newId());
    await single.grant(purchase);
    await reconcile(single, purchase, () => Promise.resolve({ refunded: 1470, price: 4900 }));

    const history = single.history.bind(single);
    t.mock.method(single, "history", (player: string, options: object) =>
        history(player, options).finally(() => takeHalf(purchase.sourceKey)),
    );
    await reconcile(single, purchase, () => Promise.resolve({ refunded: 0, price: 4900 }));
    assert.equal(await goldOf(game, String(purchase.player)), 250);
});

test("a seller that does not reply frees the player before the transaction's limit", async (t) => {
    const sale = await Sale.open();
    t.after(() => sale.end());
    await sale.pay("visa");
    sale.mock.refund(sale.mock.intents[0], 1470);
    const notice = sale.mock.events.splice(0).slice(-1);

    const clock = new AbortController();
    const timeout = t.mock.method(AbortSignal, "timeout", () => clock.signal);
    const hang = async (): Promise<void> => {
        clock.abort();
        await delivery.catch(() => undefined);
    };
    // The first request reads the intent, and the second its refunds.
    const skip = (): Promise<unknown> => Promise.resolve((sale.mock.pause = { when: "before", during: hang }));
    sale.mock.pause = { when: "after", during: skip };
    const delivery = sale.deliver(notice);
    await assert.rejects(delivery, /the seller has not replied/);
    assert(Number(timeout.mock.calls[0].arguments[0]) < 25_000);
    timeout.mock.restore();

    await ledger.grant({ player: sale.order, event: "quest-1", items: { gold: 1000 } });
    await sale.deliver(notice);
    assert.equal(await goldOf(game, sale.order), 1350);
});

withSale("an order whose id has a space is delivered and refunded", async (sale) => {
    await sale.query("INSERT INTO orders VALUES ('ORD ' || $1, $1, 4900)");
    await sale.checkout.pay({ order: `ORD ${sale.order}`, data: "visa" });
    assert.equal(await goldOf(game, sale.order), 500);
    sale.mock.refund(sale.mock.intents[0], 1470);
    assert.equal(await goldAfterEvents(sale), 350);
});

test("an operator's void stays if the purchase was granted under another event id", async () => {
    const purchase = purchaseOf(newId(), newId());
    await ledger.grant({ ...purchase, event: "purchase:order-7" });
    await ledger.voidSource({ sourceKey: purchase.sourceKey, reason: "fraud" });
    await reconcile(ledger, purchase, () => Promise.resolve({ refunded: 0, price: 4900 }));
    assert.equal(await goldOf(game, String(purchase.player)), 0);
});

withSale("a charge that is refunded before it is recorded is closed, and pays if the refund fails", async (sale) => {
    await sale.query("INSERT INTO banned VALUES ($1)");
    await assert.rejects(sale.pay("visa"), WalletRejectedError);
    const refund = sale.mock.refund(sale.mock.intents[0]);
    await sale.deliver(sale.mock.events.slice(-1));
    await sale.query("DELETE FROM banned WHERE player = $1");
    assert.deepEqual([await sale.sweep(), await sale.isListed()], ["closed", false]);
    assert.deepEqual([(await sale.counts()).records, await goldOf(game, sale.order)], [0, 0]);
    sale.mock.endRefund(refund, "failed");
    assert.equal(await goldAfterEvents(sale), 500);
});

withSale("a partial refund fails until its purchase is recorded, so that Stripe sends it again", async (sale) => {
    sale.mock.losesReplies = true;
    assert.equal(await sale.pay("visa"), "unknown");
    sale.mock.losesReplies = false;
    sale.mock.refund(sale.mock.intents[0], 1470);
    const notice = sale.mock.events.splice(-1);
    await assert.rejects(sale.deliver(notice), NotGrantedError);
    await sale.deliver();
    assert.equal(await goldOf(game, sale.order), 500);
    await sale.deliver(notice);
    assert.equal(await goldOf(game, sale.order), 350);
});

withPurchase("a refund of a charge from outside the shop is acknowledged", async (sale, intent) => {
    const invoice = { ...intent, id: "pi_invoice", metadata: {} as Intent["metadata"] };
    sale.mock.intents.push(invoice);
    sale.mock.refund(invoice, 1470);
    assert.equal(await goldAfterEvents(sale), 500);
});
