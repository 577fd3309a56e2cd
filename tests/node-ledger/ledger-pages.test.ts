// Runs the Node.js code of the pages in docs/ledger.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { type CheckoutGateway, Ledger, type LedgerTransaction } from "fence-client";

import { client } from "./fixture.js";
import { installedDatabase } from "./game.js";

const { url, pool } = await installedDatabase();
const ledger = new Ledger(client, url);
await ledger.keepBalances();

// A block begins with the name of its language. The tests have assertions where a block has empty lines.
test("every call of a ledger page is tested", () => {
    const withoutSpace = (code: string) => code.replace(/\s/g, "");
    const tested = withoutSpace(readFileSync("ledger-pages.test.ts", "utf8"));
    for (const page of ["rewards.md", "own-tables.md", "payments.md"]) {
        const blocks = readFileSync(page, "utf8").matchAll(/```js\n(?:\/\/ Node\.js\n)?(.*?)```/gs);
        const parts = Array.from(blocks).flatMap(([, code]) => code.split("\n\n"));
        assert(parts.length > 0, page);
        for (const part of parts) assert(tested.includes(withoutSpace(part)), part);
    }
});

test("the rewards, sales, refunds and the transaction apply once", async () => {
    await pool.query("CREATE TABLE quest AS SELECT 42 AS player, false AS done");
    await ledger.grant({ player: 42, event: "gift", items: { free: 30, paid: 500 } });
    for (let delivery = 0; delivery < 2; delivery++) {
        await ledger.grant({ player: 42, event: "s34:rank-3", items: { gold: 500 } });
        await ledger.spend({ player: 42, event: "shop:order-7", cost: { gold: 100 }, items: { sword: 1 } });

        const cost = { amount: 100, from: ["free", "paid"] };
        const { split } = await ledger.spend({ player: 42, event: "shop:order-8", cost });
        assert.deepEqual(split, { free: 30n, paid: 70n });

        await ledger.grant({ player: 42, event: "purchase:pi_1", items: { gems: 1000 }, sourceKey: "stripe:pi_1" });
        await ledger.refundPart({ sourceKey: "stripe:pi_1", refunded: 300, price: 1000, reason: "refunded" });

        await ledger.playerTransaction(42, async (tx) => {
            await tx.update("UPDATE quest SET done = true WHERE player = 42");
            await tx.grant({ player: 42, event: "quest-9", items: { gold: 500 } });
        });
        assert.deepEqual(await ledger.balances(42), { gold: 900n, sword: 1n, free: 0n, paid: 430n, gems: 700n });
    }
    await ledger.voidSource({ sourceKey: "stripe:pi_1", reason: "refunded" });
    assert.equal(await ledger.balance(42, "gems"), 0n);
    assert.deepEqual((await pool.query("SELECT done FROM quest")).rows, [{ done: true }]);
});

test("the payment grants its items", async () => {
    const gateway: CheckoutGateway = {
        name: "demo",
        keyLifetimeMs: 86_400_000,
        charge: ({ amount }) => ({ result: "approved", reference: "ch_1", amount }),
        status: () => null,
    };
    const price = () => ({ currency: "usd", amount: 499 });
    const record = (tx: LedgerTransaction) => tx.grant({ player: 43, event: "pack:7", items: { gold: 200 } });
    const [order, card] = ["7", "visa"];

    const checkout = ledger.checkout({ gateway, price, record });
    const result = await checkout.pay({ order, data: card });
    assert.equal(result.group, "paid");
    assert.equal(await ledger.balance(43, "gold"), 200n);
});
