// The worker on the last release's Node.js client, set up as in its guide. upgrade.py describes its rounds.

import assert from "node:assert/strict";
import process from "node:process";

import { FenceClient, Ledger } from "fence-client";

const [servers, connectionString, firstPlayer, callers] = process.argv.slice(2);
const client = await FenceClient.connect(servers);
const ledger = new Ledger(client, connectionString);

const checkout = ledger.checkout({
    gateway: {
        name: "demo",
        keyLifetimeMs: 86_400_000,
        status: () => null,
        charge: ({ attemptId, amount }) => ({ result: "approved", reference: `charge-${attemptId}`, amount }),
    },
    async price(tx, order) {
        const [row] = await tx.query("SELECT id FROM orders WHERE id = $1 AND fulfilments = 0", [order]);
        return row && { currency: "EUR-cent", amount: 1999 };
    },
    record: (tx, { order }) => tx.query("UPDATE orders SET fulfilments = fulfilments + 1 WHERE id = $1", [order]),
});

const purchase = (player, sourceKey) => ledger.grant({ player, event: sourceKey, items: { gold: 100 }, sourceKey });

async function playRound(player, id) {
    await purchase(player, `kept:${id}`);
    await ledger.refundPart({ sourceKey: `kept:${id}`, refunded: 300, price: 1000, reason: "refunded" });

    if ((await purchase(player, `refunded:${id}`)).outcome !== "voided") {
        await ledger.spend({ player, event: `shop:${id}`, cost: { gold: 100 }, items: { sword: 1 } });
        await ledger.voidEvent({ player, event: `shop:${id}`, reason: "support" });
        await ledger.voidSource({ sourceKey: `refunded:${id}`, reason: "refunded" });
    }

    await ledger.playerTransaction(player, async (tx) => {
        const { outcome } = await tx.spend({ player, event: `entry:${id}`, cost: { gold: 10 }, items: { ticket: 1 } });
        if (outcome === "applied") await tx.update("INSERT INTO entrant VALUES ($1)", [player]);
        await tx.update("INSERT INTO orders VALUES ($1) ON CONFLICT DO NOTHING", [id]);
    });
    assert.equal((await ledger.history(player, { limit: 2 })).entries.length, 2);
    assert.equal((await checkout.pay({ order: id })).group, "paid");
}

async function play(player) {
    for (let round = 1; !process.stdin.readableEnded; round++) {
        await playRound(player, `${player}-${round}`);
        process.stdout.write(`paid ${player} ${round}\n`);
    }
}

process.stdin.resume();
await ledger.installSchema();
await Promise.all(Array.from({ length: Number(callers) }, (_, index) => play(Number(firstPlayer) + index)));
await checkout.finishAbandoned();
await ledger.close();
await client.close();
