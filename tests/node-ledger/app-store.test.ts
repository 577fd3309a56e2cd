// The shop of examples/app-store, on Apple's library and a model of its servers.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { after, test } from "node:test";

import { Environment, type JWSTransactionDecodedPayload as Transaction } from "@apple/app-store-server-library";
import { FenceClient, Ledger } from "fence-client";

import { handleNotification, syncPurchase } from "./app-store.js";
import { AppleMock } from "./apple-mock.js";
import { newId, PATIENT, servers } from "./fixture.js";
import { createGame, goldOf } from "./game.js";

const game = await createGame();
const client = await FenceClient.connect(servers, PATIENT);
const ledger = new Ledger(client, game.url);
after(() => client.close());

const [production, sandbox] = [new AppleMock(Environment.PRODUCTION), new AppleMock(Environment.SANDBOX)];
const store = { production, sandbox, reviewers: new Set<string>() };
const OFFER_CODE = { appAccountToken: undefined, offerType: 3 };

/** One transaction for two packs of 500 gold. */
class Sale {
    readonly player: string = randomUUID();
    readonly bought: Transaction;
    /** What the app got when it bought. */
    readonly receipt: string;

    constructor(
        private readonly apple = production,
        fields: Transaction = {},
    ) {
        const product = { productId: "com.example.gold500", quantity: 2 };
        this.bought = { transactionId: newId(), appAccountToken: this.player, ...product, ...fields };
        this.receipt = apple.put(this.bought);
    }

    /** Changes the transaction, and returns Apple's notification. */
    change(notificationType: string, revocation: Transaction): string {
        return this.apple.notification(notificationType, this.apple.put({ ...this.bought, ...revocation }));
    }

    async goldAfterNotices(...notifications: string[]): Promise<number> {
        for (const notification of notifications) await handleNotification(ledger, store, notification);
        return goldOf(game, this.player);
    }

    /** The app can report its purchase again at any time. */
    async goldAfter(...notifications: string[]): Promise<number> {
        await this.goldAfterNotices(...notifications);
        await syncPurchase(ledger, store, this.player, this.receipt);
        return goldOf(game, this.player);
    }
}

const WHOLE = { revocationDate: 1_800_000_000_000 };
const PART = { ...WHOLE, revocationPercentage: 30_000 };

test("a reversed refund returns the gold, and a later refund takes it", async () => {
    const sale = new Sale();
    assert.equal(await sale.goldAfter(), 1000);
    for (const [revocation, gold] of [[WHOLE, 0] as const, [PART, 700] as const]) {
        const refund = sale.change("REFUND", revocation);
        assert.equal(await sale.goldAfter(refund), gold);
        assert.equal(await sale.goldAfter(sale.change("REFUND_REVERSED", {}), refund), 1000);
    }
    const reversal = sale.change("REFUND_REVERSED", {});
    assert.equal(await sale.goldAfter(sale.change("REFUND", WHOLE), reversal), 0);
});

test("reversing a refund that the wallet has rejected pays nothing twice", async () => {
    const sale = new Sale();
    await sale.goldAfter();
    await ledger.spend({ player: sale.player, event: "shop:1", cost: { gold: 800 } });
    for (const revocation of [WHOLE, PART]) {
        assert.equal(await sale.goldAfter(sale.change("REFUND", revocation)), 200);
        assert.equal(await sale.goldAfter(sale.change("REFUND_REVERSED", {})), 200);
    }
    assert.deepEqual((await game.pool.query("SELECT * FROM ledger.ledger_owed()")).rows, []);
});

test("a refund can arrive before the app reports its purchase", async () => {
    for (const [revocation, gold] of [[WHOLE, 0] as const, [PART, 700] as const]) {
        const sale = new Sale();
        assert.equal(await sale.goldAfter(sale.change("REFUND", revocation)), gold);
        assert.equal(await sale.goldAfter(sale.change("REFUND_REVERSED", {})), 1000);
    }
});

test("App Review's purchase is paid and refunded, also before the app's first release", async (t) => {
    production.isReleased = false;
    t.after(() => (production.isReleased = true));
    const sale = new Sale(sandbox);
    store.reviewers.add(sale.player);
    assert.equal(await sale.goldAfter(), 1000);
    assert.equal(await sale.goldAfterNotices(sale.change("REFUND", PART)), 700);
});

test("a tester's purchase in the sandbox pays nothing, even if a reviewer reports it", async () => {
    const [sale, reviewer] = [new Sale(sandbox), randomUUID()];
    store.reviewers.add(reviewer);
    assert.equal(await sale.goldAfterNotices(sale.change("ONE_TIME_CHARGE", {})), 0);
    for (const reporter of [sale.player, reviewer]) {
        await assert.rejects(syncPurchase(ledger, store, reporter, sale.receipt), /not one of the reviewers/);
    }
    assert.equal(await goldOf(game, sale.player, reviewer), 0);
});

test("a purchase in the sandbox stays apart from a real one with the same id", async () => {
    const real = new Sale();
    const free = new Sale(sandbox, real.bought);
    store.reviewers.add(real.player);
    assert.equal(await real.goldAfter(free.change("ONE_TIME_CHARGE", {})), 2000);
    assert.equal(await real.goldAfter(free.change("REFUND", WHOLE)), 1000);
});

test("a receipt that was altered pays nothing", async () => {
    const [real, free] = [new Sale(), new Sale(sandbox)];
    const forged = real.receipt.replace(/[^.]*$/, free.receipt.split(".")[2]);
    await assert.rejects(syncPurchase(ledger, store, real.player, forged), { status: 1 });
    assert.equal(await goldOf(game, real.player), 0);
});

test("an offer code pays the first player who reports it, and its refunds need no report", async () => {
    const [sale, other] = [new Sale(production, OFFER_CODE), randomUUID()];
    assert.equal(await sale.goldAfterNotices(sale.change("ONE_TIME_CHARGE", {})), 0);
    assert.equal(await sale.goldAfter(), 1000);
    for (const [revocation, gold] of [[WHOLE, 0] as const, [PART, 700] as const]) {
        assert.equal(await sale.goldAfterNotices(sale.change("REFUND", revocation)), gold);
        assert.equal(await sale.goldAfterNotices(sale.change("REFUND_REVERSED", {})), 1000);
        await syncPurchase(ledger, store, other, sale.receipt);
        assert.equal(await goldOf(game, other), 0);
    }
});

test("an empty appAccountToken counts as none", async () => {
    assert.equal(await new Sale(production, { ...OFFER_CODE, appAccountToken: "" }).goldAfter(), 1000);
});

test("an offer code that is refunded before its report keeps its owner after a reversal", async () => {
    const sale = new Sale(production, OFFER_CODE);
    assert.equal(await sale.goldAfter(sale.change("REFUND", WHOLE)), 0);
    assert.equal(await sale.goldAfter(sale.change("REFUND_REVERSED", {})), 1000);
    assert.equal(await sale.goldAfterNotices(sale.change("REFUND", WHOLE)), 0);
});

test("two players who report one offer code at once are paid once, and its refund takes that", async () => {
    const sale = new Sale(production, OFFER_CODE);
    const players = [sale.player, randomUUID()];
    await Promise.allSettled(players.map((player) => syncPurchase(ledger, store, player, sale.receipt)));
    assert.equal(await goldOf(game, ...players), 1000);
    await handleNotification(ledger, store, sale.change("REFUND", WHOLE));
    assert.equal(await goldOf(game, ...players), 0);
});
