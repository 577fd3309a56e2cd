// How a checkout continues after a gateway, a connection, a lease or the application's write has failed.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";

import {
    type CheckoutCalls,
    type CheckoutSettings,
    FenceClient,
    type CheckoutGateway,
    Ledger,
    type Reply,
    StaleTokenError,
} from "fence-client";

import { client, credit, creditsOf, ledger, newId, open, PATIENT, pool, relay, servers, url } from "./fixture.js";

type Callbacks = Partial<Pick<CheckoutGateway, "charge" | "status"> & Omit<CheckoutSettings, "gateway">>;

const PRICE = { currency: "EUR-cent", amount: 1999 };
const OPEN_TRANSACTIONS = "SELECT FROM pg_stat_activity WHERE application_name = $1 AND xact_start IS NOT NULL";
const approved = (): Reply => ({ result: "approved", reference: "ch_1", amount: 1999 });
const failed = (): Reply => ({ result: "failed" });
const unknown = (): Reply => ({ result: "unknown" });

/** A gateway call that the test has not supplied makes the outcome unknown. */
function checkout(callbacks: Callbacks, on = ledger): CheckoutCalls {
    const {
        charge = (): never => assert.fail("charge was called"),
        status = (): never => assert.fail("status was called"),
        ...settings
    } = callbacks;
    return on.checkout({
        gateway: { name: "recovery", keyLifetimeMs: 86_400_000, charge, status },
        price: async (tx, order) => {
            const credits = await tx.query("SELECT FROM credit WHERE subject = $1", [order]);
            return credits.length === 0 ? PRICE : null;
        },
        record: (tx, { order }) => credit(tx, order),
        ...settings,
    });
}

async function pay(order: string, callbacks: Callbacks = {}, on?: Ledger): Promise<string> {
    return (await checkout(callbacks, on).pay({ order })).outcome;
}

/** Runs a worker that loses its lease during the charge, which is approved after a successor has found `found`. */
async function approveLate(order: string, found: Reply): Promise<void> {
    const charge = async (): Promise<Reply> => {
        assert.equal(await pay(order, { status: () => found }), found.result);
        return approved();
    };
    await assert.rejects(checkout({ charge }).pay({ order }, { maxHoldMs: 6000 }), StaleTokenError);
    assert.equal(await creditsOf(order), 0);
}

test("all spellings of an order are charged once, after a commit and outside a transaction", async (t) => {
    const uuid = randomUUID();
    const named = open(t, { connectionString: url, application_name: uuid });
    const charge = t.mock.fn<CheckoutGateway["charge"]>(async ({ attemptId }) => {
        assert.deepEqual((await pool.query(OPEN_TRANSACTIONS, [uuid])).rows, []);
        assert((await ledger.openPayments()).some((payment) => payment.attemptId === attemptId));
        return { ...approved(), note: "ok\0" };
    });
    const record = t.mock.fn<CheckoutSettings["record"]>();
    const price: CheckoutSettings["price"] = () => (record.mock.callCount() === 0 ? PRICE : null);
    const spellings = [`order ${uuid}`, ` ORDER  ${uuid} `, `Order ${uuid.toUpperCase()}`];
    const outcomes = await Promise.all(spellings.map((order) => pay(order, { charge, price, record }, named)));
    assert.deepEqual(outcomes, ["approved", "approved", "approved"]);
    assert.equal(charge.mock.callCount(), 1);
    assert.deepEqual(
        record.mock.calls.map((call) => call.arguments[1].note),
        ["ok\0"],
    );
});

test("an exception or an invalid reply is unknown, and the attempt keeps its id", async (t) => {
    const order = newId();
    const cause = new Error("timed out");
    const first = await checkout({ charge: () => Promise.reject(cause) }).pay({ order });
    assert.deepEqual([first.outcome, first.cause], ["unknown", cause]);
    const charge = t.mock.fn<CheckoutGateway["charge"]>(approved);
    for (const reply of [undefined, false, true, "declined", {}] as Reply[]) {
        assert.equal(await pay(order, { status: () => reply, charge }), "unknown");
        assert.equal(await pay(order, { status: () => null, charge: () => reply }), "unknown");
    }
    assert.equal(await pay(order, { status: () => null, charge }), "approved");
    assert.deepEqual(
        charge.mock.calls.map((call) => call.arguments[0].attemptId),
        [first.attempt?.attemptId],
    );
});

test("a declined order is charged again only if it awaits payment", async () => {
    const [order, declines] = [newId(), newId()];
    assert.equal(await pay(order, { charge: failed, recordDecline: (tx) => credit(tx, declines) }), "failed");
    assert.equal(await pay(order, { price: () => null }), "skipped");
    assert.deepEqual([await creditsOf(order), await creditsOf(declines)], [0, 1]);
    assert.equal(await pay(order, { charge: approved }), "approved");
});

test("the open attempt of a cancelled order is looked up, but not charged", async () => {
    const order = newId();
    await pay(order, { charge: unknown });
    assert.equal(await pay(order, { price: () => null, status: () => null, charge: approved }), "unknown");
    assert.equal(await pay(order, { price: () => null, status: approved }), "unrecorded");
});

test("a gateway's exception is logged and counted", async (t) => {
    const warnings: string[] = [];
    const metrics: string[] = [];
    const logging = await FenceClient.connect(servers, {
        ...PATIENT,
        onWarning: ({ message }) => warnings.push(message),
    });
    t.after(() => logging.close());
    const on = new Ledger(logging, url, { onMetric: (call) => metrics.push(`${call.operation} ${call.outcome}`) });
    await pay(newId(), { charge: () => Promise.reject(new TypeError("a typo")) }, on);
    assert.match(warnings.join(), /TypeError: a typo/);
    assert.deepEqual(metrics, ["gateway.charge TypeError", "payment.pay unknown"]);
});

for (const reply of ["INSERT 0 1\0", "COMMIT\0"]) {
    test(`a report is repeated if its connection closes at ${reply.slice(0, 6)}`, async (t) => {
        let drops = 0;
        const relayed = await relay(t, url, (data) => data.includes(reply) && drops-- > 0);
        const order = newId();
        const charge = (): Reply => {
            drops = 1;
            return approved();
        };
        assert.equal(await pay(order, { charge }, open(t, relayed)), "approved");
        assert.equal(await creditsOf(order), 1);
    });
}

test("a payment finishes during close()", async () => {
    const closing = await FenceClient.connect(servers, PATIENT);
    const price = (): typeof PRICE => {
        void closing.close();
        return PRICE;
    };
    assert.equal(await pay(newId(), { price, charge: approved }, new Ledger(closing, url)), "approved");
    await closing.close();
});

test("the next holder confirms a stale approval without the gateway", async () => {
    const order = newId();
    await approveLate(order, unknown());
    assert.equal(await pay(order), "approved");
    assert.equal(await creditsOf(order), 1);
});

test("a stale approval of a failed attempt prevents another charge", async () => {
    const order = newId();
    await approveLate(order, failed());
    assert.equal(await pay(order), "contradicted");
});

test("finishAbandoned does not charge an order whose earlier attempt is contradicted", async () => {
    const order = newId();
    const { attempt } = await checkout({ charge: failed }).pay({ order });
    await pay(order, { charge: unknown });
    await checkout({}).notify({ order, attemptId: attempt?.attemptId, result: "approved", amount: 1999 });
    const results = await checkout({ status: () => null }).finishAbandoned(0);
    assert.equal(results.find((result) => result.attempt.order === order)?.outcome, "contradicted");
});

test("finishAbandoned continues past the orders that it cannot finish, and starts no attempt", async () => {
    const orders = [newId(), newId(), newId(), newId(), newId()] as const;
    const [broken, held, foreign, declined] = orders;
    for (const order of orders) {
        await pay(order, { charge: unknown, leaseName: order === foreign ? (id) => `other:${id}` : undefined });
    }
    const sweeper = checkout({
        async status({ order }) {
            // Another worker finishes an attempt that has been listed.
            if (order === broken) await pay(declined, { status: failed });
            return approved();
        },
        record: (_, { order }) => assert.notEqual(order, broken),
    });
    const results = await client.withLease(`lock:order-${held}`, () => sweeper.finishAbandoned(0));
    const outcomes = orders.map((order) => results.find((result) => result.attempt.order === order)?.outcome);
    assert.deepEqual(outcomes, ["error", "held", "foreign", "failed", "approved"]);
    assert(!(await sweeper.finishAbandoned()).some(({ attempt }) => attempt.order === held));
});

test("an unsafe or incomplete order id, and a missing callback, are refused", async () => {
    await assert.rejects(checkout({}).pay({ order: 2 ** 53 }), /order must be a safe integer/);
    await assert.rejects(pay("order-null"), { name: "RangeError", message: /missing value/ });
    assert.throws(() => checkout({ record: undefined }), /record is required/);
});
