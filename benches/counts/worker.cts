// The Node.js worker. calls.py describes its protocol.
//
// Usage: node worker.cjs CLIENT_DIRECTORY SERVERS URL

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

import type * as FenceClientPackage from "../../clients/node/dist/src/index.js";

// Under Valgrind, a first call can take seconds.
const TIMEOUT_MS = 60_000;

async function serve(clientDirectory: string, servers: string, connectionString: string): Promise<void> {
    const { FenceClient, Ledger } = createRequire(__filename)(clientDirectory) as typeof FenceClientPackage;
    const client = await FenceClient.connect(servers, { requestTimeoutMs: TIMEOUT_MS, operationTimeoutMs: TIMEOUT_MS });
    const ledger = new Ledger(client, { connectionString, idleTimeoutMillis: 0 }, { callTimeoutMs: TIMEOUT_MS });
    const checkout = ledger.checkout({
        gateway: {
            name: "demo",
            keyLifetimeMs: 86_400_000,
            charge: ({ attemptId, amount }) => ({ result: "approved", reference: `charge-${attemptId}`, amount }),
            status: () => null,
        },
        async price(tx, order) {
            const [row] = await tx.query("SELECT price FROM orders WHERE id = $1 AND NOT paid", [order]);
            return row && { currency: "EUR-cent", amount: Number(row.price) };
        },
        record: (tx, { order }) => tx.query("UPDATE orders SET paid = true WHERE id = $1", [order]),
    });

    async function apply(call: string, id: string): Promise<boolean> {
        const sourceKey = `purchase:${id}`;
        switch (call) {
            case "acquire":
                return client.withLease(`lock:${id}`, () => true);
            case "grant":
                return (await ledger.grant({ player: id, event: "quest", items: { gold: 100 } })).outcome === "applied";
            case "purchase": {
                const grant = { player: id, event: sourceKey, items: { gold: 100 }, sourceKey };
                return (await ledger.grant(grant)).outcome === "applied";
            }
            case "refund":
                return (await ledger.voidSource({ sourceKey, reason: "refunded" })).reversals === 1;
            case "payment":
                return (await checkout.pay({ order: id, data: "card" })).recorded;
            default:
                assert.fail(`this client has no call ${call}`);
        }
    }

    for await (const line of createInterface({ input: process.stdin })) {
        const [call = "", id = ""] = line.split(" ");
        process.stdout.write(`${String(await apply(call, id))}\n`);
    }
    await ledger.close();
    await client.close();
}

const [clientDirectory, servers, url] = process.argv.slice(2);
assert(clientDirectory && servers && url, "usage: node worker.cjs CLIENT_DIRECTORY SERVERS URL");
void serve(clientDirectory, servers, url);
