// The shop of examples/app-store, on Apple's library and a model of its server. The library verifies no signature in the
// environment LocalTesting.

import assert from "node:assert/strict";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { after, test } from "node:test";

import {
    AppStoreServerAPIClient,
    Environment,
    type JWSTransactionDecodedPayload,
    SignedDataVerifier,
} from "@apple/app-store-server-library";
import { FenceClient, Ledger } from "fence-client";

import { type AppStore, handleNotification, syncPurchase } from "./app-store.js";
import { newId, PATIENT, servers } from "./fixture.js";
import { createGame, goldOf } from "./game.js";

const APP = { bundleId: "com.example", environment: Environment.LOCAL_TESTING };

const game = await createGame();
const client = await FenceClient.connect(servers, PATIENT);
const ledger = new Ledger(client, game.url);
after(() => client.close());

function unsigned(payload: object): string {
    const parts = [{ alg: "none" }, payload].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"));
    return `${parts.join(".")}.`;
}

/** One transaction for two packs of 500 gold. */
class Sale {
    readonly id = newId();
    readonly player = randomUUID();
    readonly store: AppStore;
    #revocation: JWSTransactionDecodedPayload = {};

    constructor() {
        const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
        const key = privateKey.export({ type: "pkcs8", format: "pem" }).toString();
        const api = new AppStoreServerAPIClient(key, "key", "issuer", APP.bundleId, APP.environment);
        Reflect.set(api, "makeFetchRequest", (path: string) => {
            assert.equal(path, `/inApps/v1/transactions/${this.id}`);
            return Response.json({ signedTransactionInfo: this.#transaction() });
        });
        this.store = { api, verifier: new SignedDataVerifier([], false, APP.environment, APP.bundleId) };
    }

    /** Changes the transaction, and returns Apple's notification. */
    change(notificationType: string, revocation: JWSTransactionDecodedPayload): string {
        this.#revocation = revocation;
        return unsigned({ notificationType, data: { ...APP, signedTransactionInfo: this.#transaction() } });
    }

    async goldAfter(...notifications: string[]): Promise<number> {
        for (const notification of notifications) await handleNotification(ledger, this.store, notification);
        // The app can report its purchase again at any time.
        await syncPurchase(ledger, this.store, this.id);
        return goldOf(game, this.player);
    }

    #transaction(): string {
        const bought = { transactionId: this.id, appAccountToken: this.player, productId: "com.example.gold500" };
        return unsigned({ ...APP, ...bought, quantity: 2, ...this.#revocation });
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
