// The transactions that the ledger runs on its own connections.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";

import {
    NoTransactionError,
    OutcomeUnknownError,
    RolledBackError,
    StaleTokenError,
    TakeoverFailedError,
} from "fence-client";
import { Redis } from "ioredis";
import pg from "pg";

import { INSERT } from "./driver.js";
import {
    client,
    credit,
    creditsOf,
    ledger,
    newId,
    open,
    outside,
    pool,
    relay,
    servers,
    supersede,
    supersedeUnnoticed,
    terminatingRelay,
    url,
} from "./fixture.js";
import { quest } from "./game.js";

test("a grant commits together with the work's own write, once", async () => {
    const [id, other] = [newId(), newId()];
    const failure = new Error("the work failed");
    const pay = (player: string, fails = false): Promise<void> =>
        ledger.transaction(player, async (tx) => {
            if ((await tx.grant(quest(player))).outcome === "applied") await tx.db.query(INSERT, [player]);
            if (fails) throw failure;
        });
    await Promise.all([assert.rejects(pay(id, true), failure), pay(other), pay(other)]);
    assert.deepEqual([await creditsOf(id), await creditsOf(other)], [0, 1]);
    await pay(id);
    await ledger.transaction(id, async (tx) => {
        assert.deepEqual(await tx.query("SELECT subject FROM credit WHERE subject = $1", [id]), [{ subject: id }]);
        assert.equal(await tx.update("DELETE FROM credit WHERE subject IN ($1, $2)", [id, other]), 2);
    });
});

test("tx and tx.db write nothing once the work has returned", async () => {
    const id = newId();
    const [tx, db] = await ledger.transaction(id, (tx) => [tx, tx.db] as const);
    await assert.rejects(credit(tx, id), NoTransactionError);
    await assert.rejects(async () => db.query(INSERT, [id]), NoTransactionError);
    assert.equal(await creditsOf(id), 0);
});

test("a commit stands although the lease was lost", async () => {
    const id = newId();
    const result = await ledger.transaction(id, { maxHoldMs: 5000 }, async (tx, { signal }) => {
        if (!signal.aborted) await once(signal, "abort");
        return credit(tx, id);
    });
    assert.deepEqual([result, await creditsOf(id)], [1, 1]);
});

test("calls that wait for a lease hold no connection", async (t) => {
    const id = newId();
    const single = open(t, { connectionString: url, max: 1 });
    const holder = await client.acquire(id);
    const calls = Array.from({ length: 30 }, () => single.transaction(id, (tx) => credit(tx, id)));
    await single.transaction(newId(), (tx) => credit(tx, id));
    await holder.release();
    await Promise.all(calls);
    assert.equal(await creditsOf(id), 31);
});

test("every name is fenced, whatever its characters", async () => {
    const names = [`a'\\'; $2 $& "é${newId()}`, `b${newId()}`];
    const earlier = await client.withLease(names, (lease) => lease.fences);
    await ledger.transaction(names, () => undefined);
    for (const fence of earlier) {
        await assert.rejects(pool.query("SELECT ledger.ledger_fence($1, $2)", [fence.name, fence.token]), {
            code: "FN001",
        });
        await assert.rejects(
            ledger.transaction(fence, () => assert.fail("the work ran")),
            StaleTokenError,
        );
    }
});

/** What the work does after a takeover, and whether pg has noticed it by then. */
const TAKEOVERS = [
    ["a grant", "an unnoticed"],
    ["its own write", "a noticed"],
    ["COMMIT", "a noticed"],
    ["COMMIT", "an unnoticed"],
] as const;

for (const [next, kind] of TAKEOVERS) {
    test(`a transaction is stale after ${kind} takeover before ${next}`, async () => {
        const id = newId();
        const call = ledger.transaction(id, async (tx, lease) => {
            await credit(tx, id);
            await (kind === "a noticed" ? supersede : supersedeUnnoticed)(lease);
            if (next === "a grant") await tx.grant(quest(id));
            if (next === "its own write") await tx.db.query(INSERT, [id]);
        });
        await assert.rejects(call, StaleTokenError);
        assert.equal(await creditsOf(id), 0);
        assert.equal(await ledger.transaction(id, (tx) => credit(tx, id)), 1);
    });
}

test("a takeover after a forced release is stale, although no renewal has reported the loss", async (t) => {
    const operator = new Redis(`redis://${servers.split(",")[0]}`);
    t.after(() => operator.disconnect());
    const id = newId();
    const call = ledger.transaction(id, { ttlMs: 600_000 }, async () => {
        await operator.call("LEASE.FORCE", id, "stuck");
        await outside(() => ledger.transaction(id, () => undefined));
    });
    await assert.rejects(call, StaleTokenError);
});

test("a session that ends under a valid lease is not stale", async () => {
    const call = ledger.transaction(newId(), (tx) => tx.query("SELECT pg_terminate_backend(pg_backend_pid())"));
    await assert.rejects(call, { code: "57P01" });
});

test("a lost reply to COMMIT is unknown, even under a lost lease", async (t) => {
    const id = newId();
    const relayed = open(t, await relay(t, url, (reply) => reply.includes("COMMIT\0")));
    const call = relayed.transaction(id, async (tx, lease) => {
        await credit(tx, id);
        await lease.release();
    });
    await assert.rejects(call, OutcomeUnknownError);
    assert.equal(await creditsOf(id), 1);
});

for (const when of ["before", "after"] as const) {
    test(`a session that ends just ${when} its commit is stale only if the rollback is certain`, async (t) => {
        const id = newId();
        const call = open(t, await terminatingRelay(t, when)).transaction(id, async (tx, lease) => {
            await credit(tx, id);
            await lease.release();
        });
        await assert.rejects(call, when === "before" ? StaleTokenError : OutcomeUnknownError);
        assert.equal(await creditsOf(id), when === "before" ? 0 : 1);
    });
}

test("a refused COMMIT keeps the server's error", async () => {
    await pool.query("CREATE TABLE IF NOT EXISTS deferred (id int UNIQUE INITIALLY DEFERRED)");
    const call = ledger.transaction(newId(), (tx) => tx.update("INSERT INTO deferred VALUES (1), (1)"));
    await assert.rejects(call, { code: "23505" });
});

test("the rollback after a swallowed error is reported", async () => {
    const id = newId();
    for (const via of ["tx", "tx.db"]) {
        const call = ledger.transaction(id, async (tx) => {
            await credit(tx, id);
            await Promise.allSettled([via === "tx" ? tx.query("SELECT 1 / 0") : tx.db.query("SELECT 1 / 0")]);
        });
        await assert.rejects(call, RolledBackError);
    }
    assert.equal(await creditsOf(id), 0);
});

test("a statement that the work did not await is not committed", async () => {
    const id = newId();
    await assert.rejects(
        ledger.transaction(id, (tx) => void credit(tx, id)),
        RolledBackError,
    );
    assert.equal(await creditsOf(id), 0);
});

test("missing privileges are reported with their remedy", async (t) => {
    const id = newId();
    await pool.query(`CREATE USER "${id}"`);
    const worker = open(t, Object.assign(new URL(url), { username: id }).href);
    const write = (): Promise<void> => worker.transaction(id, () => undefined);
    await assert.rejects(write(), { name: "SchemaError", message: /grant this role USAGE/ });
    await pool.query(
        `GRANT USAGE ON SCHEMA ledger TO "${id}"; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ledger TO "${id}"`,
    );
    await ledger.transaction(id, async (_, lease) => {
        await lease.release();
        await assert.rejects(outside(write), TakeoverFailedError);
    });
    await write();
    await assert.rejects(worker.installSchema(), { name: "SchemaError", message: /ledger's owner/ });
});

test("a transaction with a grant takes four round trips, and is prepared only on request", async (t) => {
    for (const prepare of [undefined, true]) {
        const single = open(t, { connectionString: url, max: 1 }, { prepare });
        // The first call also finds the schema.
        await single.withoutLease(() => undefined);
        const query = t.mock.method(pg.Query.prototype, "submit");
        await single.transaction(newId(), (tx) => tx.grant(quest()));
        assert.equal(query.mock.callCount(), 4);
        const prepared = await single.withoutLease((tx) => tx.query("SELECT FROM pg_prepared_statements"));
        assert.equal(prepared.length > 0, prepare === true);
    }
});
