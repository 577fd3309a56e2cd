// Mixes refusals, lost requests and replies, pauses, key expiry, repeated clicks, changed cards, reordered webhooks,
// refunds, disputes, a second gateway and an operator. Each buyer then leaves, and only the sweep continues.
// CHECKOUT_SEEDS sets the number of orders. All of them run with LEASE_TEST_SAMPLE=all.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { after, test } from "node:test";

import {
    type CheckoutCalls,
    type Lease,
    LeaseLostError,
    NotGrantedError,
    type Price,
    StaleTokenError,
    WalletRejectedError,
} from "fence-client";
import Stripe from "stripe";

import { goldOf } from "./game.js";
import { startService } from "./mixed-processes.js";
import { INDETERMINATE, REFUSALS } from "./stripe-errors.js";
import { client, game, ledger, Sale } from "./stripe-fixture.js";
import { DAY_MS, HOUR_MS } from "./stripe-mock.js";
import { IS_WHOLE, sample } from "./sweep.js";

type Pick = <T>(choices: readonly T[]) => T;
type Action = () => Promise<unknown>;

const SEEDS = Array.from({ length: Number(process.env.CHECKOUT_SEEDS ?? 40) }, (_, index) => index + 1);
const STEPS = 10;
const CARDS = ["visa", "mastercard", "declined", "challenge", "debit"];
const TOLERATED = [StaleTokenError, LeaseLostError, WalletRejectedError, NotGrantedError, Stripe.errors.StripeAPIError];
const FINAL = ["approved", "failed", "closed"];
/** The pauses between the sweeps after the buyer has left. They cover the example's pending lifetime, and a back-off. */
const SWEEPS_MS = [HOUR_MS / 4, 4 * HOUR_MS, DAY_MS, DAY_MS];
/** A sweep looks up, tries to cancel, and reads why it could not. */
const REQUESTS_MAX = 3 * SWEEPS_MS.length;
const PRICE = "SELECT 'usd' AS currency, amount FROM orders WHERE id = $1 AND NOT paid";

const service = await startService(game.url);
after(() => service.process.kill("SIGKILL"));
const judgements = new Set<string>();
/** The orders whose money has gone back to the buyer. */
const takenBack = new Set<string>();

/** Releasing it stands for its expiry during a pause. */
let latestLease: Lease | undefined;
const runScoped = Reflect.get(client, "runScoped") as (...values: unknown[]) => unknown;
Reflect.set(client, "runScoped", (name: string, options: object, work: (lease: Lease) => unknown) =>
    runScoped.call(client, name, options, (lease: Lease) => work((latestLease = lease))),
);

function picker(seed: number): Pick {
    let draws = 0;
    return (choices) =>
        choices[createHash("sha256").update(`${seed}/${draws++}`).digest().readUInt32BE() % choices.length];
}

async function tolerate(action: Action): Promise<void> {
    await action().catch((error: unknown) => {
        if (String(error).includes("have the webhook sent again")) return;
        // A judged attempt stays unrecorded until a look-up finds its reference.
        if (String(error).includes("the id of the PaymentIntent")) return;
        if (!TOLERATED.some((type) => error instanceof type)) throw error;
    });
}

/** Its gateway has no idempotency keys, and loses either the request or the reply. */
function secondCheckout({ mock, otherCharges }: Sale, pick: Pick): CheckoutCalls {
    return ledger.checkout({
        gateway: {
            name: "second",
            keyLifetimeMs: 0,
            charge({ attemptId }) {
                if (pick([true, false])) otherCharges.push(attemptId);
                return { result: "unknown" };
            },
            status: ({ attemptId, amount }) =>
                otherCharges.includes(attemptId) && !mock.searchLags ? { result: "approved", amount } : null,
        },
        price: async (tx, order) => (await tx.query<Price>(PRICE, [order])).at(0),
        record: (tx, { order }) => tx.update("UPDATE orders SET paid = true WHERE id = $1", [order]),
    });
}

/** The operator cancels an unresolved attempt at its gateway if possible, and reports what the gateway then shows. */
async function judge({ order, checkout, mock, otherCharges }: Sale): Promise<void> {
    const open = (await checkout.attempts(order)).find(({ state }) =>
        ["unknown", "pending", "expired"].includes(state),
    );
    if (!open) return;
    const intent = mock.intents.find(({ metadata }) => metadata.attemptId === open.attemptId);
    if (intent) mock.advance(intent, "canceled");
    const result = intent?.status === "succeeded" || otherCharges.includes(open.attemptId) ? "approved" : "failed";
    const reference = result === "approved" ? (intent?.id ?? open.attemptId) : undefined;
    const response = await fetch(`${service.url}/v1/payments/${order}/${open.attemptId}/judgement`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ result, reference, reason: "seen at the gateway" }),
    });
    assert.equal(response.status, 200, await response.text());
    judgements.add(`${String(open.gateway)} ${result}`);
}

async function takeBack(sale: Sale, pick: Pick): Promise<void> {
    const { mock, order } = sale;
    const intent = mock.intents.find(({ status }) => status === "succeeded");
    if (!intent) return;
    const end = pick(["refunded", "lost", "won"] as const);
    if (end === "refunded") mock.refund(intent);
    else mock.dispute(intent, end);
    if (end !== "won") takenBack.add(order);
    // Stripe repeats the event until the shop has been able to look the intent up.
    const { losesReplies } = mock;
    mock.losesReplies = false;
    await tolerate(() => sale.deliver(mock.events.slice(-1)));
    mock.losesReplies = losesReplies;
}

/** Once the buyer has chosen another card, neither `pay` nor the sweep sends an earlier one. */
async function changeCard(sale: Sale, pick: Pick): Promise<void> {
    await tolerate(() => sale.pay(pick(CARDS)));
    const [card, before] = [pick(CARDS), sale.mock.intents.length];
    await tolerate(() => sale.pay(card));
    sale.mock.losesReplies = false;
    await sale.sweep();
    for (const { payment_method } of sale.mock.intents.slice(before)) assert.equal(payment_method, card);
}

function actionsOf(sale: Sale, second: CheckoutCalls, pick: Pick): Action[] {
    const { mock } = sale;
    const calls: Action[] = [
        () => sale.pay(pick(CARDS)),
        () => sale.pay(pick(CARDS)),
        () => second.pay({ order: sale.order }),
        () => sale.sweep(),
        () => sale.checkout.cancel(sale.order),
        () => sale.deliver(mock.events.length > 0 ? [pick(mock.events), pick(mock.events)] : []),
    ];
    const paused = async (): Promise<void> => {
        const during = async (): Promise<void> => {
            await latestLease?.release();
            await tolerate(pick(calls));
            await tolerate(pick(calls));
        };
        mock.pause = { when: pick(["before", "after"] as const), during };
        await tolerate(pick(calls));
        mock.pause = undefined;
    };
    const doubleClick = (card = pick(CARDS)): Promise<unknown> =>
        Promise.all([tolerate(() => sale.pay(card)), tolerate(() => sale.pay(card))]);
    return [
        ...calls,
        paused,
        paused,
        doubleClick,
        () => judge(sale),
        () => judge(sale),
        () => changeCard(sale, pick),
        () => changeCard(sale, pick),
        () => takeBack(sale, pick),
        () => sale.pass(pick([HOUR_MS / 6, HOUR_MS, 4 * HOUR_MS])),
        () => sale.passADay(),
        () => sale.query("UPDATE orders SET paid = false WHERE id = $1"),
        () => sale.query(pick(["INSERT INTO banned VALUES ($1)", "DELETE FROM banned WHERE player = $1"])),
    ];
}

/** Most orders begin with a lost reply, because few random walks reach what can follow one. */
async function begin(sale: Sale, second: CheckoutCalls, pick: Pick): Promise<void> {
    sale.mock.losesReplies = true;
    const card = pick(["visa", "visa", "debit", "at the second gateway", "at the second gateway", undefined]);
    if (!card) return;
    await (CARDS.includes(card) ? sale.pay(card) : second.pay({ order: sale.order }));
    await pick([() => judge(sale), () => takeBack(sale, pick), undefined])?.();
}

async function disturb(sale: Sale, second: CheckoutCalls, pick: Pick): Promise<void> {
    const { mock } = sale;
    mock.losesReplies = pick([true, false, false]);
    mock.searchLags = pick([true, true, false]);
    mock.faults = pick([[], [pick(REFUSALS)], [pick(INDETERMINATE)]]);
    await tolerate(pick(actionsOf(sale, second, pick)));
    const status = pick(["succeeded", "requires_payment_method", undefined, undefined, undefined] as const);
    if (status && mock.intents.length > 0) mock.advance(pick(mock.intents), status);
}

async function assertAccountedFor(sale: Sale): Promise<void> {
    const { charges, records } = await sale.counts();
    assert(charges <= 1 && records <= charges, `${charges} charges, ${records} records`);
    assert(records === charges || takenBack.has(sale.order) || (await sale.isListed()), "a charge is not listed");

    const event = `purchase:${sale.mock.intents.find(({ status }) => status === "succeeded")?.id ?? "none"}`;
    const owed = (await ledger.get({ player: sale.order, event }))?.owed?.gold ?? 0;
    const keepsGold = records === 1 && sale.otherCharges.length === 0 && !takenBack.has(sale.order);
    assert.equal(await goldOf(game, sale.order), keepsGold ? 500 : Number(owed));
}

/** No webhook arrives, and no operator acts. */
async function leave(sale: Sale, second: CheckoutCalls): Promise<void> {
    const { mock } = sale;
    mock.losesReplies = false;
    mock.faults = [];
    mock.requests = 0;
    await sale.query("DELETE FROM banned WHERE player = $1");
    const intents = mock.intents.length;
    for (const pauseMs of SWEEPS_MS) {
        await sale.pass(pauseMs);
        if ((await sale.sweep()) === "foreign") await second.finishAbandoned(0);
        mock.searchLags = false;
    }
    assert.equal(mock.intents.length, intents, "a charge started after the buyer had left");
    assert(mock.requests <= REQUESTS_MAX, `${mock.requests} requests`);
}

async function assertEnded(sale: Sale): Promise<"charged" | "listed" | "payable"> {
    const { charges, records } = await sale.counts();
    assert(records === charges || takenBack.has(sale.order), "a charge is not recorded");
    const open = (await sale.checkout.attempts(sale.order)).filter(({ state }) => !FINAL.includes(state));
    for (const { gateway, state, reference } of open) {
        // Only a gateway that gives no answer may leave work for an operator.
        const isProcessing = sale.mock.intents.some(({ id, status }) => id === reference && status === "processing");
        assert(gateway === "second" ? state === "expired" : isProcessing, `an attempt is still ${state}`);
        assert(await sale.isListed());
    }
    if (open.length > 0) return "listed";
    if (charges > 0) return "charged";
    assert.deepEqual([await sale.pay("visa"), await goldOf(game, sale.order)], ["approved", 500]);
    return "payable";
}

test("no order is charged twice, every attempt ends or is listed, and an uncharged order can be paid", async () => {
    const [states, ends] = [new Set<string>(), new Set<string>()];
    for (const seed of sample(5, SEEDS)) {
        const [sale, pick] = [await Sale.open(), picker(seed)];
        const second = secondCheckout(sale, pick);
        try {
            await begin(sale, second, pick);
            for (let steps = pick([1, STEPS, STEPS]); steps > 0; steps--) {
                await disturb(sale, second, pick);
                await assertAccountedFor(sale);
                for (const state of await sale.states()) states.add(state);
            }
            await leave(sale, second);
            ends.add(await assertEnded(sale));
            await assertAccountedFor(sale);
        } catch (cause) {
            throw new Error(`seed ${seed}, with the attempts ${(await sale.states()).join()}`, { cause });
        }
        for (const state of await sale.states()) states.add(state);
        await sale.end();
    }
    if (!IS_WHOLE) return;
    assert.deepEqual(states, new Set([...FINAL, "expired", "pending", "unknown", "unrecorded"]));
    assert.deepEqual(ends, new Set(["charged", "listed", "payable"]));
    assert.deepEqual([...judgements].sort(), ["second approved", "second failed", "stripe approved", "stripe failed"]);
});
