// After a failover, the ledger's connections lead to a server that is read-only, gone or silent.

import assert from "node:assert/strict";
import { Socket } from "node:net";
import { describe, test, type TestContext } from "node:test";

import { ConnectionLimit, Ledger, type LedgerConnection } from "fence-client";

import { client, newId, open, relay, startRelay } from "./fixture.js";
import { createGame, goldOf, newPlayers, quest, retried, until } from "./game.js";

const game = await createGame();
const healthy = new Ledger(client, game.url);
const UNKNOWN = { name: "OutcomeUnknownError", message: /callTimeoutMs/, retryable: true };
const DISCONNECTED = { ...UNKNOWN, message: /connection ended/ };

const CALLS: Record<string, (ledger: Ledger, player: string) => Promise<unknown>> = {
    grant: (ledger, player) => ledger.grant(quest(player)),
    transaction: (ledger, player) => ledger.playerTransaction(player, (tx) => tx.grant(quest(player))),
    void: (ledger, player) => ledger.voidEvent({ player, event: "other", reason: "refunded" }),
    read: (ledger, player) => ledger.get({ player, event: "other" }),
};

test("a lost reply is an unknown outcome, and its retry pays once", async (t) => {
    const reward = quest();
    const ledger = open(t, await relay(t, game.url, (reply) => reply.includes("applied")));
    await assert.rejects(ledger.grant(reward), DISCONNECTED);
    assert.equal((await ledger.grant(reward)).outcome, "replayed");
    assert.equal(await goldOf(game, reward.player), 500);
});

test("a grant is retryable if its connection closes during the search for the schema", async (t) => {
    let replies = 0;
    const isFirstRow = (reply: Buffer): boolean => reply.includes("SELECT 1\0") && replies++ === 0;
    const ledger = open(t, await relay(t, game.url, isFirstRow));
    const reward = quest();
    await assert.rejects(ledger.grant(reward), { retryable: true });
    assert.equal((await ledger.grant(reward)).outcome, "applied");
    assert.equal(await goldOf(game, reward.player), 500);
});

function isPeer(one: Socket, other: Socket): boolean {
    return one.localPort === other.remotePort && one.remotePort === other.localPort;
}

for (const code of ["ETIMEDOUT", "EHOSTUNREACH", "ENETUNREACH"]) {
    test(`a committed grant is unknown if its socket fails with ${code}`, async (t) => {
        const connects = t.mock.method(Socket.prototype, "connect");
        const relayed = await startRelay(t, game.url, (front, back) => {
            front.pipe(back);
            back.on("data", (reply) => {
                if (!reply.includes("applied")) return void front.write(reply);
                // A loopback connection cannot lose its route, so the driver's socket is given the system's error.
                const sockets = connects.mock.calls.map((call) => call.this as Socket);
                const error = Object.assign(new Error(`read ${code}`), { code, syscall: "read", errno: -1 });
                sockets.find((socket) => isPeer(socket, front))?.destroy(error);
            });
        });
        const reward = quest();
        await assert.rejects(open(t, relayed).grant(reward), DISCONNECTED);
        assert.equal((await healthy.grant(reward)).outcome, "replayed");
        assert.equal(await goldOf(game, reward.player), 500);
    });
}

test("the end of an idle connection does not end the process", async (t) => {
    const name = newId();
    const ledger = open(t, { connectionString: game.url, application_name: name });
    const players = newPlayers(2);
    await ledger.grant(quest(players[0]));
    const end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = $1";
    assert.notEqual((await game.pool.query(end, [name])).rowCount, 0);
    await until(async () => (await game.pool.query(end, [name])).rowCount === 0);
    await retried(() => ledger.grant(quest(players[1])));
    assert.equal(await goldOf(game, ...players), 1000);
});

/** A relay whose open connections can be dropped unnoticed, as by a NAT while the process is frozen. */
async function forgetfulRelay(t: TestContext): Promise<{ url: string; forget: () => void }> {
    const pairs: [front: Socket, back: Socket][] = [];
    const url = await startRelay(t, game.url, (front, back) => {
        front.pipe(back).pipe(front);
        pairs.push([front, back]);
    });
    const forget = (): void => {
        for (const [front, back] of pairs.splice(0)) {
            front.unpipe(back).on("data", () => front.resetAndDestroy()).resume();
        }
    };
    return { url, forget };
}

/** Runs a transaction on each ledger, all at the same time. */
async function openConnections(ledgers: Ledger[]): Promise<void> {
    let begun = 0;
    const meet = (): Promise<void> => {
        begun++;
        return until(() => begun === ledgers.length);
    };
    await Promise.all(ledgers.map((ledger) => ledger.withoutLease(meet)));
}

/** Grants on each ledger in turn, and then repeats the failed grants. Returns their number. */
async function failuresInTurn(ledgers: Ledger[]): Promise<number> {
    const players = newPlayers(ledgers.length);
    const failed: (() => Promise<unknown>)[] = [];
    for (const [n, ledger] of ledgers.entries()) {
        const grant = (): Promise<unknown> => ledger.grant(quest(players[n]));
        await grant().catch(() => failed.push(grant));
    }
    for (const grant of failed) await retried(grant);
    assert.equal(await goldOf(game, ...players), 500 * players.length);
    return failed.length;
}

test("eight dropped idle connections fail only one grant", async (t) => {
    const { url, forget } = await forgetfulRelay(t);
    const ledgers = Array<Ledger>(8).fill(open(t, { connectionString: url, idleTimeoutMillis: 0 }));
    await openConnections(ledgers);
    forget();
    assert.equal(await failuresInTurn(ledgers), 1);
});

test("the dropped idle connections of eight ledgers that share a limit fail only one grant", async (t) => {
    const { url, forget } = await forgetfulRelay(t);
    const config = { connectionString: url, max: new ConnectionLimit(10), idleTimeoutMillis: 0 };
    const ledgers = Array.from({ length: 8 }, () => open(t, config));
    await openConnections(ledgers);
    forget();
    assert.equal(await failuresInTurn(ledgers), 1);
});

test("eight idle connections to a former primary fail only one grant", async (t) => {
    let isFormer = true;
    const onConnect = (db: LedgerConnection): unknown => isFormer && db.query("SET default_transaction_read_only = on");
    const ledgers = Array<Ledger>(8).fill(open(t, { connectionString: game.url, onConnect, idleTimeoutMillis: 0 }));
    await openConnections(ledgers);
    isFormer = false;
    assert.equal(await failuresInTurn(ledgers), 1);
});

/** The first connection that sends `text` silently loses its server. */
async function silentFrom(t: TestContext, text: RegExp): Promise<{ url: string; socket: () => Socket | undefined }> {
    let silent: Socket | undefined;
    const url = await startRelay(t, game.url, (front, back) => {
        back.pipe(front, { end: false });
        front.on("data", (data) => {
            if (text.test(data.toString())) silent ??= front;
            if (silent === front) back.removeAllListeners("close").destroy();
            else back.write(data);
        });
    });
    t.after(() => silent?.destroy());
    return { url, socket: () => silent };
}

describe("a silent connection is closed", { concurrency: true }, () => {
    const cases: [kind: string, text: RegExp][] = [
        ["grant", /SELECT/],
        ["grant", /grant_many/],
        ["void", /refunded/],
        ["read", /ledger_call/],
        ["transaction", /BEGIN/],
        ["transaction", /quest-1/],
        ["transaction", /COMMIT\0/],
    ];
    for (const [kind, text] of cases) {
        test(`and ends a ${kind} at ${text.source}, which frees its lease`, async (t) => {
            const silent = await silentFrom(t, text);
            const ledger = open(t, silent.url, { callTimeoutMs: 6000, ttlMs: 600_000 });
            const [player, next] = newPlayers(2);
            // On a busy host, the deadline can also pass before the connection is silent.
            while (!silent.socket()) await assert.rejects(CALLS[kind](ledger, player), UNKNOWN);
            await healthy.grant(quest(player));
            await retried(() => ledger.grant(quest(next)));
            assert.equal(await goldOf(game, player, next), 1000);
            await until(() => silent.socket()?.destroyed === true);
        });
    }
});
