import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { type CheckoutCalls, FenceClient, type CheckoutGateway, LeaseHeldError, Ledger, WalletRejectedError } from "fence-client";
import pg from "pg";

import { newId, ODD_SCHEMA, open, PATIENT, servers, url } from "./fixture.js";
import { emptyDatabase, goldOf } from "./game.js";
import { client, game, ledger, Sale, withSale } from "./stripe-fixture.js";
import { stripeGateway } from "./stripe-gateway.js";

const ONCE = { charges: 1, records: 1 };
const APPROVED = { result: "approved", amount: 4900 } as const;
const JUDGED = "status = 'approved', active_key = 'active', found_by_token = NULL, found_by_reason = 'paid'";
const SETTLED = "settled_at_ms = contradicted_at_ms, settled_reason = 'checked'";

function otherCheckout(calls: Partial<CheckoutGateway> = {}, kind?: string, on = ledger): CheckoutCalls {
    return on.checkout({
        gateway: { name: "b", keyLifetimeMs: 0, charge: () => APPROVED, status: () => null, ...calls },
        price: () => ({ currency: "usd", amount: 4900 }),
        record: () => undefined,
        kind,
    });
}

withSale("a purchase is granted once and refunded, even if its order is reopened", async (sale) => {
    assert.deepEqual([await sale.pay("no such card"), await sale.pay("declined")], ["failed", "failed"]);
    await sale.deliver();
    assert.equal(sale.mock.intents.length, 1);
    const earlyWebhooks: Promise<void>[] = [];
    sale.mock.pause = { when: "after", during: () => Promise.resolve(earlyWebhooks.push(sale.deliver())) };
    assert.equal(await sale.pay("visa"), "approved");
    await Promise.all(earlyWebhooks);
    assert.equal(await goldOf(game, sale.order), 500);
    sale.mock.refund(sale.mock.intents[1]);
    await sale.deliver();
    await sale.query("UPDATE orders SET paid = false WHERE id = $1");
    assert.equal(await sale.pay("visa"), "foreign");
    assert.deepEqual([await sale.counts(), await goldOf(game, sale.order)], [ONCE, 0]);
});

withSale("a challenge stays pending while look-ups fail, and is then approved", async (sale) => {
    assert.equal(await sale.pay("challenge"), "pending");
    await sale.deliver(sale.mock.events);
    sale.mock.losesReplies = true;
    const { outcome, attempt } = await sale.checkout.pay({ order: sale.order, data: "challenge" });
    assert.deepEqual([outcome, attempt?.reference], ["pending", sale.mock.intents[0].id]);
    await assert.rejects(sale.deliver(sale.mock.events), /have the webhook sent again/);
    sale.mock.losesReplies = false;
    sale.mock.advance(sale.mock.intents[0], "succeeded");
    await sale.deliver();
    assert.deepEqual(await sale.counts(), ONCE);
});

withSale("another card cancels the challenge first, but waits for a debit that cannot be cancelled", async (sale) => {
    await sale.pay("challenge");
    assert.equal((await sale.checkout.cancel(sale.order)).outcome, "failed");
    for (const card of ["challenge", "debit", "visa"]) assert.equal(await sale.pay(card), "pending");
    assert.equal(sale.mock.intents.map(({ status }) => status).join(), "canceled,canceled,processing");
    assert.equal((await sale.checkout.attempts(sale.order)).map(({ state }) => state).join(), "failed,failed,pending");
});

withSale("after a lost reply, neither an expired key nor another gateway charges again", async (sale) => {
    sale.mock.losesReplies = sale.mock.searchLags = true;
    assert.equal(await sale.pay("visa"), "unknown");
    assert.equal((await otherCheckout().pay({ order: sale.order })).outcome, "foreign");
    sale.mock.losesReplies = false;
    await sale.passADay();
    const withoutSearch = otherCheckout({ name: "stripe", keyLifetimeMs: 86_400_000 });
    assert.equal((await withoutSearch.pay({ order: sale.order, data: "visa" })).outcome, "expired");
    assert((await sale.checkout.attempts(sale.order))[0].ageMs >= 86_400_000);
    sale.mock.refund(sale.mock.intents[0]);
    await sale.deliver();
    assert.deepEqual([await sale.counts(), await goldOf(game, sale.order)], [{ charges: 1, records: 0 }, 0]);
});

withSale("the webhook of each further charge contradicts the approval, unless that charge failed", async (sale) => {
    await sale.pay("visa");
    const [attempt] = await sale.checkout.attempts(sale.order);
    const lateWorker = stripeGateway(await sale.mock.connect());
    for (const data of ["declined", "visa", "visa"]) {
        await sale.passADay();
        await lateWorker.charge({ ...attempt, data });
        await sale.deliver();
        assert.equal(await sale.pay("visa"), data === "visa" ? "contradicted" : "approved");
    }
    const [first, , second, third] = sale.mock.intents;
    assert.deepEqual(
        await sale.query("SELECT reference, extra_charges FROM ledger.payment_attempt WHERE order_id = $1"),
        [{ reference: first.id, extra_charges: `${second.id}\n${third.id}` }],
    );
    assert.deepEqual(await sale.counts(), { charges: 3, records: 1 });
});

test("a webhook of an attempt that the ledger lacks is logged and counted", async (t) => {
    const events: string[] = [];
    const logging = await FenceClient.connect(servers, {
        ...PATIENT,
        onWarning: ({ message }) => events.push(message),
    });
    t.after(() => logging.close());
    const on = new Ledger(logging, url, { onMetric: (call) => events.push(`${call.operation} ${call.outcome}`) });
    await otherCheckout({}, undefined, on).notify({ order: newId(), attemptId: "erased" });
    assert.match(events.join(), /attempt erased of order .*,payment.notify missing$/);
});

withSale("a charge whose attempt is erased meanwhile needs an operator", async (sale) => {
    sale.mock.pause = { when: "after", during: () => sale.end() };
    const { outcome, group } = await sale.submit("visa");
    assert.deepEqual([outcome, group], ["missing", "needs_operator"]);
});

test("a named schema has its own leases, and finishes an attempt under another name only with that name", async (t) => {
    const named = open(t, (await emptyDatabase()).url, { schema: ODD_SCHEMA });
    await named.installSchema();
    const checkout = otherCheckout({ status: () => APPROVED }, undefined, named);
    await client.withLease(await otherCheckout().orderLease(7), async () => {
        assert.equal((await checkout.pay({ order: 7 }, { waitMs: 0 })).outcome, "approved");
    });

    const renamed = named.checkout({
        gateway: { name: "b", keyLifetimeMs: 0, charge: () => ({ result: "pending" }), status: () => APPROVED },
        price: () => ({ currency: "usd", amount: 4900 }),
        record: () => undefined,
        leaseName: (order) => `lock:order-${order}`,
    });
    await renamed.pay({ order: 1 });
    assert.equal((await checkout.finishAbandoned(0))[0].outcome, "foreign");
    assert((await renamed.finishAbandoned(0))[0].recorded);
});

for (const [card, state] of Object.entries({ declined: "contradicted", challenge: "approved" })) {
    withSale(`a webhook's other reference is looked up, and a ${card} attempt becomes ${state}`, async (sale) => {
        await sale.pay(card);
        const [attempt] = await sale.checkout.attempts(sale.order);
        const lateWorker = stripeGateway(await sale.mock.connect());
        for (const [data, expected] of Object.entries({ declined: attempt.state, visa: state })) {
            await sale.passADay();
            await lateWorker.charge({ ...attempt, data });
            await sale.deliver();
            assert.equal((await sale.checkout.attempts(sale.order))[0].state, expected);
        }
    });
}

withSale("a judged attempt is granted only once its reference is known", async (sale) => {
    sale.mock.losesReplies = sale.mock.searchLags = true;
    await sale.pay("visa");
    await sale.query(`UPDATE ledger.payment_attempt SET ${JUDGED} WHERE order_id = $1`);
    assert.equal(await sale.sweep(), "unrecorded");
    sale.mock.losesReplies = false;
    assert.equal(await sale.sweep(), "unrecorded");
    sale.mock.searchLags = false;
    assert.equal(await sale.sweep(), "approved");
});

withSale("a first reference reopens an older attempt's settlement, and its approval is listed", async (sale) => {
    const { order } = sale;
    const checkout = otherCheckout({ charge: () => ({ result: "failed" }) });
    const notice = { order, attemptId: (await checkout.pay({ order })).attempt?.attemptId, ...APPROVED };
    await checkout.notify(notice);
    await sale.query(`UPDATE ledger.payment_attempt SET ${SETTLED}, recording = NULL WHERE order_id = $1`);
    assert.equal((await checkout.notify({ ...notice, reference: "ch_2" })).outcome, "contradicted");
    await sale.query(`UPDATE ledger.payment_attempt SET ${SETTLED}, ${JUDGED} WHERE order_id = $1`);
    assert.equal((await checkout.attempts(order))[0].state, "unrecorded");
});

test("an approval without an amount is refused", async () => {
    // @ts-expect-error: the type requires it too.
    const checkout = otherCheckout({ charge: () => ({ result: "approved" }) });
    const order = newId();
    const { outcome, attempt, cause } = await checkout.pay({ order });
    assert.equal(outcome, "expired");
    assert.match(String(cause), /amount of charge must be an integer/);
    await assert.rejects(checkout.notify({ order, attemptId: attempt?.attemptId, result: "approved" }), TypeError);
});

withSale("the charge of an order that was cancelled meanwhile is listed, and not recorded", async (sale) => {
    await sale.pay("debit");
    await sale.query("DELETE FROM orders WHERE id = $1");
    sale.mock.advance(sale.mock.intents[0], "succeeded");
    await sale.deliver();
    assert.equal(await sale.sweep(), "unrecorded");
});

withSale("a replayed decline fails, although its intent can no longer be cancelled", async (sale) => {
    sale.mock.losesReplies = sale.mock.searchLags = true;
    await sale.pay("declined");
    sale.mock.losesReplies = false;
    sale.mock.advance(sale.mock.intents[0], "canceled");
    assert.equal(await sale.pay("declined"), "failed");
});

for (const end of ["approved", "closed"]) {
    withSale(`a charge whose record throws is kept until it is ${end}`, async (sale) => {
        await sale.query("INSERT INTO banned VALUES ($1)");
        await assert.rejects(sale.pay("visa"), WalletRejectedError);
        const [{ state, attemptId }] = await sale.checkout.attempts(sale.order);
        assert.deepEqual([state, await sale.sweep()], ["unrecorded", "error"]);
        await sale.query("DELETE FROM banned WHERE player = $1");
        if (end === "closed") assert(await sale.checkout.closeUnrecorded({ attemptId, reason: "refunded" }));
        await sale.sweep();
        assert.deepEqual(await sale.counts(), { charges: 1, records: Number(end === "approved") });
        assert.equal(await sale.pay("visa"), end);
    });
}

test("the price is read under the lease that orderLease names", async () => {
    const sale = await Sale.open(newId().toUpperCase());
    const lease = await client.acquire(await sale.checkout.orderLease(sale.order));
    await assert.rejects(sale.checkout.pay({ order: sale.order }, { waitMs: 0 }), LeaseHeldError);
    const paying = sale.pay("visa");
    await sale.query("UPDATE orders SET amount = 9900 WHERE id = $1");
    await lease.release();
    assert.deepEqual([await paying, sale.mock.intents[0].amount], ["approved", 9900]);
});

withSale("a kind has its own orders, and a webhook's result is checked against the amount", async (sale) => {
    const { order } = sale;
    await sale.pay("visa");
    const topUps = otherCheckout({ charge: () => ({ result: "pending" }) }, "topup");
    const { outcome, attempt } = await topUps.pay({ order });
    assert.deepEqual([outcome, attempt?.order, await sale.sweep()], ["pending", order, "foreign"]);
    await assert.rejects(topUps.notify({ order, ...APPROVED }), /needs the id of its attempt/);
    const result = await topUps.notify({ order, attemptId: attempt?.attemptId, result: "approved", amount: 199 });
    assert.deepEqual([result.outcome, result.recorded], ["mismatched", false]);
});

withSale("a second checkout without a kind does not report the first one's payment as its own", async (sale) => {
    await sale.pay("visa");
    for (const name of ["stripe", "b"]) {
        const { outcome, recorded } = await otherCheckout({ name }).pay({ order: sale.order });
        assert.deepEqual([outcome, recorded], ["foreign", false]);
        assert.equal((await otherCheckout({ name }).notify({ order: sale.order })).outcome, "foreign");
    }
});

test("a second checkout with the same gateway and kind causes one warning", async (t) => {
    const warnings: string[] = [];
    const logging = await FenceClient.connect(servers, {
        ...PATIENT,
        onWarning: ({ message }) => warnings.push(message),
    });
    t.after(() => logging.close());
    const on = new Ledger(logging, url);
    for (const kind of [undefined, "topup", undefined, undefined]) otherCheckout({}, kind, on);
    await on.schema();
    assert.equal(warnings.length, 1);
    assert.match(warnings[0], /share their order ids/);
});

withSale("a webhook finds that the gateway has withdrawn an approval", async ({ order }) => {
    const checkout = otherCheckout({
        charge: () => ({ ...APPROVED, reference: order }),
        status: () => ({ result: "pending", reference: order }),
    });
    await checkout.pay({ order });
    assert.equal((await checkout.notify({ order })).outcome, "contradicted");
});

withSale("a gateway's terms are checked, and only a charge can be refused", async ({ order }) => {
    assert.throws(() => otherCheckout({ pendingLifetimeMs: 1 }), /gateway.cancel must be/);
    assert.throws(() => otherCheckout({ lookupLagMs: -1 }), /gateway.lookupLagMs must be/);
    // @ts-expect-error: the type refuses it too.
    const checkout = otherCheckout({ charge: () => ({ result: "pending" }), status: () => ({ result: "refused" }) });
    await checkout.pay({ order });
    const { outcome, cause } = await checkout.pay({ order });
    assert.equal(outcome, "pending");
    assert.match(String(cause), /the result of status must be one of/);
});

test("an immediate approval takes eight round trips: twice BEGIN, a fence, a step and COMMIT", async (t) => {
    await otherCheckout().pay({ order: newId() });
    const query = t.mock.method(pg.Query.prototype, "submit");
    assert.equal((await otherCheckout().pay({ order: newId() })).outcome, "approved");
    assert.equal(query.mock.callCount(), 8);
});

test("the example has at most 25 lines of code", () => {
    const lines = readFileSync("shop.ts", "utf8").split("\n");
    assert(lines.filter((line) => !/^\s*(import |\/[/*]|$)/.test(line)).length <= 25);
});
