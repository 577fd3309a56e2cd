import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { FenceClient, type Lease, Ledger } from "fence-client";
import pg from "pg";

import { newId, pool, servers, url } from "./fixture.js";
import { until } from "./game.js";

type Call = (ledger: Ledger, lease: Lease, player: string) => Promise<unknown>;

const nothing = (): undefined => undefined;

const pay: Call = (ledger, { name }, order) => {
    const approve = () => ({ result: "approved" as const, amount: 1 });
    const gateway = { name: "nested", keyLifetimeMs: 3_600_000, charge: approve, status: approve };
    const price = () => ({ amount: 1, currency: "USD" });
    return ledger.checkout({ gateway, price, record: nothing, leaseName: () => name }).pay({ order });
};

describe("a call inside a transaction warns, and runs after it", { concurrency: true }, () => {
    const cases: [title: string, call: Call, sharesConnection?: boolean][] = [
        ["on its name", (ledger, { name }) => ledger.transaction(name, nothing)],
        ["on its lease", (ledger, lease) => ledger.transaction(lease, nothing)],
        ["on its connection", (ledger) => ledger.withoutLease(nothing), true],
        ["a payment", pay],
    ];
    for (const [title, call, sharesConnection] of cases) {
        test(title, async (t) => {
            const warnings: Error[] = [];
            const client = FenceClient.create(servers, { onWarning: (warning) => warnings.push(warning) });
            const single = sharesConnection ? new pg.Client(url) : undefined;
            t.after(() => Promise.all([client.close(), single?.end()]));
            await single?.connect();
            const ledger: Ledger = new Ledger(client, single ?? pool);
            const player = newId();
            const [nested] = await ledger.transaction(ledger.playerLease(player), async (_tx, lease) => {
                const started = call(ledger, lease, player);
                await until(() => warnings.some(({ message }) => message.includes("has waited")));
                return [started];
            });
            await nested;
            assert.match(warnings.join(), /nested.*waits for itself/);
        });
    }
});

test("a nested playerTransaction is refused, even if the pool has a connection for it", async () => {
    const ledger = new Ledger(null, pool);
    const outer = ledger.withoutLease(() => ledger.playerTransaction(newId(), nothing));
    await assert.rejects(outer, { name: "TypeError", message: /tx.lockPlayer/ });
});

test("a nested transaction warns at its first use, and fails on a full pool", async (t) => {
    const warnings: Error[] = [];
    const client = FenceClient.create(servers, { onWarning: (warning) => warnings.push(warning) });
    t.after(() => client.close());
    const two = new pg.Pool({ connectionString: url, max: 2, allowExitOnIdle: true });
    const ledger = new Ledger(client, two, { callTimeoutMs: 2000 });
    const nest = (): Promise<undefined> => ledger.withoutLease(() => ledger.withoutLease(nothing));
    await nest();
    assert.match(warnings.join(), /needs a second connection/);
    await assert.rejects(ledger.withoutLease(nest), { name: "OutcomeUnknownError" });
    assert.equal(warnings.length, 1);
});
