/* eslint-disable @typescript-eslint/no-deprecated -- released programs make these calls */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";

import {
    FenceClient,
    LeaseHeldError,
    Ledger,
    type PaymentOptions,
    type PaymentResult,
    StaleTokenError,
} from "fence-client";
import pg from "pg";

import { client, credit, creditsOf, ledger, newId, pool, relay, servers } from "./fixture.js";

type Callbacks = Partial<PaymentOptions>;

const PRICE = { currency: "EUR-cent", amount: 1999 };

/** A gateway call that the test has not supplied makes the outcome unknown. */
function payments(callbacks: Callbacks, on: Ledger = ledger): ReturnType<Ledger["payments"]> {
    return on.payments({
        keyLifetimeMs: 86_400_000,
        charge: () => assert.fail("charge was called"),
        status: () => assert.fail("status was called"),
        record: (tx, { order }) => credit(tx, order),
        ...callbacks,
    });
}

async function pay(order: string, callbacks: Callbacks = {}, on?: Ledger): Promise<PaymentResult["outcome"]> {
    return (await payments(callbacks, on).pay({ order, ...PRICE })).outcome;
}

async function isListed(order: string): Promise<boolean> {
    const listed = "SELECT FROM ledger.ledger_open_payments('0') WHERE payment ->> 'order_id' = $1";
    return (await pool.query(listed, [order])).rows.length > 0;
}

/** Runs a worker that loses its lease during the charge, which is approved after a successor has found `result`. */
async function approveLate(order: string, result: "unknown" | "failed"): Promise<void> {
    const charge = async (): Promise<"approved"> => {
        assert.equal(await pay(order, { status: () => result }), result);
        return "approved";
    };
    await assert.rejects(payments({ charge }).pay({ order, ...PRICE }, { maxHoldMs: 2000 }), StaleTokenError);
    assert.equal(await creditsOf(order), 0);
}

test("all spellings of an order are charged once, after a commit and without a connection", async (t) => {
    const uuid = randomUUID();
    const charge = t.mock.fn<PaymentOptions["charge"]>(async ({ attemptId }) => {
        assert.equal(pool.idleCount, pool.totalCount);
        assert((await ledger.unresolvedPayments()).some((payment) => payment.attemptId === attemptId));
        return { result: "approved", note: "ch_1\0", amount: "19.99" };
    });
    const record = t.mock.fn<PaymentOptions["record"]>();
    const spellings = [`order ${uuid}`, ` ORDER  ${uuid} `, `Order ${uuid.toUpperCase()}`];
    const outcomes = await Promise.all(spellings.map((order) => pay(order, { charge, record })));
    assert.deepEqual(outcomes, ["approved", "approved", "approved"]);
    assert.equal(charge.mock.callCount(), 1);
    assert.deepEqual(
        record.mock.calls.map((call) => call.arguments[1].note),
        ["ch_1\0"],
    );
});

test("an exception or an invalid reply is unknown, and the attempt keeps its id", async (t) => {
    const order = newId();
    const cause = new Error("timed out");
    const first = await payments({ charge: () => Promise.reject(cause) }).pay({ order, ...PRICE });
    assert.deepEqual([first.outcome, first.cause], ["unknown", cause]);
    const charge = t.mock.fn<PaymentOptions["charge"]>(() => "approved");
    for (const reply of [undefined, false, true, "declined", {}] as never[]) {
        assert.equal(await pay(order, { status: () => reply, charge }), "unknown");
        assert.equal(await pay(order, { status: () => null, charge: () => reply }), "unknown");
    }
    assert.equal(await pay(order, { status: () => null, charge }), "approved");
    assert.deepEqual(
        charge.mock.calls.map((call) => call.arguments[0].attemptId),
        [first.attemptId],
    );
});

test("a declined order is charged again only if it awaits payment", async () => {
    const [order, declines] = [newId(), newId()];
    assert.equal(await pay(order, { charge: () => "failed", recordDecline: (tx) => credit(tx, declines) }), "failed");
    assert.equal(await pay(order, { awaitsPayment: () => false }), "skipped");
    assert.deepEqual([await creditsOf(order), await creditsOf(declines)], [0, 1]);
    assert.equal(await pay(order, { charge: () => "approved" }), "approved");
});

test("the open attempt of a cancelled order is looked up, but not charged", async () => {
    const order = newId();
    await pay(order, { charge: () => "unknown" });
    assert.equal(await pay(order, { awaitsPayment: () => false, status: () => null }), "skipped");
    assert.equal(await pay(order, { awaitsPayment: () => false, status: () => "approved" }), "approved");
});

test("a record that failed runs again, without another charge", async () => {
    const order = newId();
    const failure = new Error("no such order");
    await assert.rejects(pay(order, { charge: () => "approved", record: () => Promise.reject(failure) }), failure);
    assert((await ledger.unresolvedPayments()).some((payment) => payment.order === order));
    assert.deepEqual([await pay(order, { awaitsPayment: () => false }), await creditsOf(order)], ["approved", 0]);
    assert.equal(await pay(order), "approved");
    assert.equal(await pay(order, { awaitsPayment: () => true }), "approved");
    assert.equal(await creditsOf(order), 1);
});

test("an operator's approval is recorded only if the order is known to await it", async () => {
    const order = newId();
    await pay(order, { charge: () => "unknown" });
    const judged = "status = 'approved', found_by_token = NULL, found_by_reason = 'fulfilled by hand'";
    await pool.query(`UPDATE ledger.payment_attempt SET ${judged} WHERE order_id = $1`, [order]);
    assert.deepEqual([await pay(order), await creditsOf(order)], ["approved", 0]);
    assert.deepEqual([await pay(order, { awaitsPayment: () => true }), await creditsOf(order)], ["approved", 1]);
});

test("a missing key lifetime and a gateway's exception are logged, and the exception is counted", async (t) => {
    const warnings: string[] = [];
    const metrics: string[] = [];
    const logging = await FenceClient.connect(servers, { onWarning: ({ message }) => warnings.push(message) });
    t.after(() => logging.close());
    const on = new Ledger(logging, pool, { onMetric: (call) => metrics.push(`${call.operation} ${call.outcome}`) });
    await pay(newId(), { keyLifetimeMs: undefined, charge: () => Promise.reject(new TypeError("a typo")) }, on);
    assert.match(warnings.join(), /no keyLifetimeMs.*TypeError: a typo/);
    assert.deepEqual(metrics, ["gateway.charge TypeError", "payment.pay unknown"]);
});

for (const reply of ["INSERT 0 1\0", "COMMIT\0"]) {
    test(`a report is repeated if its connection closes at ${reply.slice(0, 6)}`, async (t) => {
        let drops = 0;
        const connectionString = await relay(t, (data) => data.includes(reply) && drops-- > 0);
        const relayed = new pg.Pool({ connectionString });
        t.after(() => relayed.end());
        const order = newId();
        const charge = (): "approved" => {
            drops = 1;
            return "approved";
        };
        assert.equal(await pay(order, { charge }, new Ledger(client, relayed)), "approved");
        assert.equal(await creditsOf(order), 1);
    });
}

test("a payment finishes during close()", async () => {
    const closing = await FenceClient.connect(servers);
    const awaitsPayment = (): boolean => {
        void closing.close();
        return true;
    };
    assert.equal(
        await pay(newId(), { awaitsPayment, charge: () => "approved" }, new Ledger(closing, pool)),
        "approved",
    );
    await closing.close();
});

test("the next holder confirms a stale approval without the gateway", async () => {
    const order = newId();
    await approveLate(order, "unknown");
    assert.equal(await pay(order), "approved");
    assert.equal(await creditsOf(order), 1);
});

test("a stale approval of a failed attempt prevents another charge", async () => {
    const order = newId();
    await approveLate(order, "failed");
    assert.equal(await pay(order), "contradicted");
});

test("finishAbandoned does not charge an order whose earlier attempt is contradicted", async () => {
    const order = newId();
    const { attemptId } = await payments({ charge: () => "failed" }).pay({ order, ...PRICE });
    assert(attemptId);
    await pay(order, { charge: () => "unknown" });
    await ledger.transaction(`lock:order-${order}`, (tx) => tx.reportPayment({ attemptId, result: "approved" }));
    const results = await payments({ status: () => null }).finishAbandoned(0);
    assert.equal(results.find((result) => result.order === order)?.outcome, "contradicted");
});

test("an approval from elsewhere is recorded if the order still awaits it", async () => {
    const order = newId();
    await ledger.transaction(`lock:order-${order}`, async (tx) => {
        const attempt = await tx.startPayment({ order, ...PRICE });
        assert(attempt.outcome === "started");
        await tx.reportPayment({ attemptId: attempt.attemptId, result: "approved" });
    });
    assert.deepEqual([await pay(order), await creditsOf(order)], ["approved", 0]);
    const awaitsPayment = async (): Promise<boolean> => (await creditsOf(order)) === 0;
    await Promise.all([pay(order, { awaitsPayment }), pay(order, { awaitsPayment })]);
    assert.equal(await creditsOf(order), 1);
});

test("an approval by reportPayment is listed until the order is found paid, or pay records it", async () => {
    const [unpaid, fulfilled] = [newId(), newId()];
    for (const order of [unpaid, fulfilled]) {
        const { attemptId = "" } = await payments({ charge: () => "unknown" }).pay({ order, ...PRICE });
        await ledger.transaction(`lock:order-${order}`, async (tx) => {
            await tx.reportPayment({ attemptId, result: "approved" });
            assert(!(await tx.reportPayment({ attemptId, result: "approved" })).changed);
            if (order === fulfilled) await credit(tx, order);
        });
        assert(await isListed(order));
    }
    await payments({ status: () => "unknown", awaitsPayment: (_, { order }) => order === unpaid }).finishAbandoned(0);
    assert.deepEqual([await isListed(unpaid), await creditsOf(unpaid), await isListed(fulfilled)], [true, 0, false]);
    for (const order of [unpaid, unpaid, fulfilled]) {
        assert.deepEqual([await pay(order, { awaitsPayment: () => true }), await creditsOf(order)], ["approved", 1]);
    }
});

test("an unpaid order that version 0.3 approved is listed, and recorded once an operator asks", async () => {
    const order = newId();
    const approve = `SELECT attempt_id FROM ledger.ledger_payment_start($1, 1, $2, 'EUR-cent', 1999),
        ledger.ledger_payment_report($1, 1, attempt_id, 'approved')`;
    const { rows } = await pool.query<{ attempt_id: string }>(approve, [`lock:order-${order}`, order]);
    const afterPay = async (awaits: boolean): Promise<unknown[]> => {
        assert.equal(await pay(order, { awaitsPayment: () => awaits }), "approved");
        return [await isListed(order), await creditsOf(order)];
    };
    assert.deepEqual(await afterPay(false), [false, 0]);
    for (const awaits of [true, true, false]) assert.deepEqual(await afterPay(awaits), [true, 0]);
    for (let repeat = 0; repeat < 2; repeat++) {
        await pool.query("SELECT ledger.ledger_payment_mark_due($1)", [rows[0].attempt_id]);
        assert.deepEqual(await afterPay(true), [false, 1]);
    }
});

test("status gets the gateway's id after a failed look-up, and an expired key is not resent", async (t) => {
    const order = newId();
    await pay(order, { keyLifetimeMs: 0, charge: () => ({ result: "unknown", note: "ch_1" }) });
    await pay(order, { status: () => "unknown" });
    const status = t.mock.fn<PaymentOptions["status"]>(() => null);
    assert.equal(await pay(order, { status, charge: () => "approved" }), "unknown");
    assert.equal(Reflect.get(status.mock.calls[0].arguments[0], "note"), "ch_1");
});

test("orderLease names the lease that pay takes", async () => {
    await client.withLease(payments({}).orderLease("ORD-2"), () =>
        assert.rejects(payments({}).pay({ order: "ORD-2", ...PRICE }, { waitMs: 0 }), LeaseHeldError),
    );
});

test("finishAbandoned continues past the orders that it cannot finish, and starts no attempt", async () => {
    const orders = [newId(), newId(), newId(), newId(), newId()] as const;
    const [broken, held, foreign, declined] = orders;
    for (const order of orders) {
        await pay(order, { charge: () => "unknown", leaseName: order === foreign ? (id) => `other:${id}` : undefined });
    }
    const sweeper = payments({
        async status({ order }) {
            // Another worker finishes an attempt that has been listed.
            if (order === broken) await pay(declined, { status: () => "failed" });
            return "approved" as const;
        },
        record: (_, { order }) => assert.notEqual(order, broken),
    });
    assert.deepEqual(await sweeper.finishAbandoned(), []);
    const results = await client.withLease(`lock:order-${held}`, () => sweeper.finishAbandoned(0));
    const outcomes = orders.map((order) => results.find((result) => result.order === order)?.outcome);
    assert.deepEqual(outcomes, ["error", "held", "foreign", "failed", "approved"]);
});

test("an unsafe order id and a missing callback are refused", async () => {
    await assert.rejects(payments({}).pay({ order: 2 ** 53, ...PRICE }), /order must be a safe integer/);
    assert.throws(() => payments({ status: undefined }), /status is required/);
    await assert.rejects(pay(newId(), { awaitsPayment: () => [] as never }), /awaitsPayment must be of type boolean/);
});
