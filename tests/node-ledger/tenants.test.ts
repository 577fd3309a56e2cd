// Ledgers that share a limit of connections.

import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";

import { ConnectionLimit, type Ledger } from "fence-client";
import pg from "pg";

import { newId, open } from "./fixture.js";
import { createGame, createRole, goldOf, newPlayers, quest, sessionsOf, tally, until } from "./game.js";

const game = await createGame();

interface Tenant {
    readonly ledger: Ledger;
    readonly path: string;
}

/** Each has its own search path. They use one ledger's tables, because forty installs would take long. */
function openTenants(t: TestContext, count: number, connectionString: string, max: ConnectionLimit): Tenant[] {
    return Array.from({ length: count }, (_, n) => {
        const path = `tenant_${n},public`;
        const config = { connectionString, options: `-c search_path=${path}`, idleTimeoutMillis: 0, max };
        return { path, ledger: open(t, config, { schema: "ledger", callTimeoutMs: 120_000 }) };
    });
}

/** The work also reads on the ledger, which needs another connection. */
function pay({ ledger, path }: Tenant, player: string): Promise<{ outcome: string }> {
    return ledger.playerTransaction(player, async (tx) => {
        assert.deepEqual(await tx.query("SHOW search_path"), [{ search_path: path }]);
        await ledger.get({ player, event: "quest-1" });
        return tx.grant(quest(player));
    });
}

test("forty tenants never exceed their limit, and leave the application its connection", async (t) => {
    const url = await createRole(game, "CONNECTION LIMIT 7");
    const tenants = openTenants(t, 40, url, new ConnectionLimit(6));
    const messages = t.mock.method(pg.Connection.prototype, "emit");
    const players = newPlayers(40);
    const calls = tenants.map((tenant, n) => (n % 2 ? pay(tenant, players[n]) : tenant.ledger.grant(quest(players[n]))));
    assert.deepEqual(await tally(calls), { applied: 40 });
    assert(!messages.mock.calls.some((call) => call.arguments[0] === "errorMessage"), "the server has refused a login");
    assert.equal(await sessionsOf(game, `usename = '${new URL(url).username}'`), 6);

    const application = new pg.Client(url);
    await application.connect();
    await application.end();
    assert.equal(await goldOf(game, ...players), 40 * 500);
});

test("a tenant keeps its idle connection until another needs the room, and the oldest goes first", async (t) => {
    const [a, b, c] = openTenants(t, 3, game.url, new ConnectionLimit(2));
    const sessionOf = ({ ledger }: Tenant): Promise<unknown> =>
        ledger.withoutLease(async (tx) => (await tx.query("SELECT pg_backend_pid() AS pid"))[0].pid);
    const [firstOfA, firstOfB] = [await sessionOf(a), await sessionOf(b)];
    assert.equal(await sessionOf(a), firstOfA);
    await sessionOf(c);
    assert.equal(await sessionOf(a), firstOfA);
    assert.notEqual(await sessionOf(b), firstOfB);
});

test("tenants take turns on a server that has less room than their limit", async (t) => {
    const tenants = openTenants(t, 4, await createRole(game, "CONNECTION LIMIT 2"), new ConnectionLimit(4));
    const players = newPlayers(4);
    for (const [n, { ledger }] of tenants.entries()) await ledger.grant(quest(players[n]));
    assert.equal(await goldOf(game, ...players), 4 * 500);
});

test("a tenant whose role is full fails at once, and costs the others at most one connection", async (t) => {
    const [url, max] = [await createRole(game), new ConnectionLimit(4)];
    const others = openTenants(t, 3, url, max);
    const [full] = openTenants(t, 1, await createRole(game, "CONNECTION LIMIT 0"), max);
    const players = newPlayers(4);
    for (const [n, { ledger }] of others.entries()) await ledger.grant(quest(players[n]));
    await assert.rejects(full.ledger.grant(quest(players[3])), { code: "53300", retryable: true });
    assert.equal(await sessionsOf(game, `usename = '${new URL(url).username}'`), 2);
    assert.equal(await goldOf(game, ...players), 3 * 500);
});

test("closing one ledger leaves the limit to the others", async (t) => {
    const url = await createRole(game);
    const [closed, other] = openTenants(t, 2, url, new ConnectionLimit(1));
    const player = newId();
    await closed.ledger.grant(quest(player));
    await closed.ledger.close();
    await other.ledger.grant(quest(player, "quest-2"));
    await until(async () => (await sessionsOf(game, `usename = '${new URL(url).username}'`)) === 1);
    assert.equal(await goldOf(game, player), 1000);
});
