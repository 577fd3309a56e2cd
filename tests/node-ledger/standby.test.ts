// A primary with a synchronous standby. On its own connections, the ledger reads the server's warnings. In a library's
// transaction, it confirms the commit's id.

import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";

import type { Ledger } from "fence-client";
import pg from "pg";

import { assertNothingIsLost } from "./canceled-waits.js";
import { onPg } from "./driver.js";
import {
    inTransaction,
    ledger as withoutStandby,
    newId,
    open,
    pool as poolWithoutStandby,
    relayTo,
    watchedClient,
} from "./fixture.js";
import { keepBalances, newPlayers, outcomeOf, quest } from "./game.js";
import { Pair } from "./postgres-pair.js";

const pair = await Pair.start();

function poolOf(t: TestContext, connectionString: string): pg.Pool {
    const pool = new pg.Pool({ connectionString });
    t.after(() => pool.end());
    return pool;
}

test("no call reports a commit whose wait was canceled, and its retry pays once", (t) =>
    assertNothingIsLost(t, pair, { "the ledger's connections": null, "a transaction of pg": onPg }));

test("a grant waits for the standby although another user of the database has set synchronous_commit", async (t) => {
    const application = poolOf(t, pair.url());
    const ledger = open(t, pair.url());
    await ledger.grant(quest());
    await application.query("SET synchronous_commit = local");
    await pair.run("stall");
    const outcome = await pair.cancelingWaits(outcomeOf(ledger.grant(quest())));
    await pair.run("resume");
    assert.equal(outcome, "OutcomeUnknownError");
});

test("a setting that a transaction's work makes for its session does not reach later grants", async (t) => {
    const ledger = open(t, { connectionString: pair.url(), max: 1 });
    await ledger.withoutLease((tx) => tx.query("SET synchronous_commit = local"));
    await pair.run("stall");
    const outcome = await pair.cancelingWaits(outcomeOf(ledger.grant(quest())));
    await pair.run("resume");
    assert.equal(outcome, "OutcomeUnknownError");
});

test("the confirmation of a grant costs no round trip", async (t) => {
    const ledger = open(t, pair.url());
    await ledger.grant(quest());
    const submit = t.mock.method(pg.Query.prototype, "submit");
    await ledger.grant(quest());
    await ledger.confirm(null);
    assert.equal(submit.mock.callCount(), 1);
});

async function assertMistakesAreNamed(ledger: Ledger, pool: pg.Pool): Promise<void> {
    await assert.rejects(ledger.commitId(pool), { name: "NoTransactionError" });
    await assert.rejects(ledger.confirm("42"), RangeError);
    await assert.rejects(ledger.confirm(undefined as unknown as null), TypeError);
    const id = await inTransaction(pool, async (db) => {
        await (await ledger.join(db)).grant(quest());
        const early = await ledger.commitId(db);
        await assert.rejects(ledger.confirm(early), { name: "TypeError", message: /still open/ });
        await db.query("ROLLBACK");
        return early;
    });
    await assert.rejects(ledger.confirm(id), { name: "RolledBackError" });
}

test("commitId and confirm name the caller's mistakes, with a standby and without", async (t) => {
    await assertMistakesAreNamed(open(t, pair.url()), poolOf(t, pair.url()));
    await assertMistakesAreNamed(withoutStandby, poolWithoutStandby);
});

const FIRST_CALLS: Record<string, (ledger: Ledger, player: string, pool: pg.Pool) => Promise<unknown>> = {
    grant: (ledger, player) => ledger.grant(quest(player)),
    playerTransaction: (ledger, player) => ledger.playerTransaction(player, (tx) => tx.grant(quest(player))),
    join: (ledger, player, pool) => inTransaction(pool, async (db) => (await ledger.join(db)).grant(quest(player))),
};

for (const [name, call] of Object.entries(FIRST_CALLS)) {
    test(`a first ${name} on a pool of one warns of an unsafe setting`, async (t) => {
        const [watched, warnings] = watchedClient(t);
        const connectionString = `${pair.url()}?options=-c%20synchronous_commit%3Dlocal`;
        const ledger = open(t, { connectionString, max: 1 }, {}, watched);
        const players = newPlayers(2);
        for (const player of players) await call(ledger, player, poolOf(t, connectionString));
        assert.equal(warnings.length, 1);
        assert.match(warnings[0], /synchronous_commit=local for the role game/);
        assert.deepEqual(await pair.goldOf(players), [500, 500]);
    });
}

test("an owner without pg_read_all_stats causes one warning and no failure", async (t) => {
    await pair.query("CREATE USER owner");
    await pair.query("CREATE DATABASE owned OWNER owner");
    const url = pair.url("owner", "owned");
    await keepBalances(url);
    const [[watched, warnings], driver, player] = [watchedClient(t), onPg(url), newId()];
    t.after(driver.close);
    const ledger = open(t, url, { begin: driver.begin }, watched);
    for (const event of ["quest-1", "quest-2"]) await ledger.withoutLease((tx) => tx.grant(quest(player, event)));
    assert.equal(warnings.length, 1);
    assert.match(warnings[0], /GRANT pg_read_all_stats TO owner/);
    assert.deepEqual(await pair.goldOf([player], "owned"), [1000]);
});

test("a write on a standby is retryable, and its connection is not used again", async (t) => {
    let port = 0;
    const address = await relayTo(
        t,
        () => port,
        (front, back) => front.pipe(back).pipe(front),
    );
    for (const call of [FIRST_CALLS.grant, FIRST_CALLS.playerTransaction]) {
        const [ledger, player] = [open(t, pair.url("game", "postgres", address)), newId()];
        port = pair.ports.standby;
        await assert.rejects(call(ledger, player, poolWithoutStandby), { code: "25006", retryable: true });
        port = pair.ports.primary;
        await call(ledger, player, poolWithoutStandby);
        assert.deepEqual(await pair.goldOf([player]), [500]);
    }
});
