// Transactions that wait for locks leave the pool to other players.

import assert from "node:assert/strict";
import { describe, test, type TestContext } from "node:test";

import { Ledger } from "fence-client";

import { client, newId, open, outside } from "./fixture.js";
import { APPROVING, createGame, goldOf, newPlayers, quest, tally, until } from "./game.js";

type Call = (ledger: Ledger, player: string) => Promise<{ outcome: string }>;

const LOCK_WAITS = "SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()";
const game = await createGame();

/** These lock their player before their work starts. */
const AT_START: Record<string, Call> = {
    playerTransaction: (ledger, player) => ledger.playerTransaction(player, (tx) => tx.grant(quest(player))),
    "playerTransaction under another lease": (ledger, player) =>
        ledger.playerTransaction(player, { lease: `lock:user-${player}` }, (tx) => tx.grant(quest(player))),
    "transaction under the player's lease": (ledger, player) =>
        ledger.transaction(ledger.playerLease(player), (tx) => tx.grant(quest(player))),
};
const inWork: Call = (ledger, player) => ledger.withoutLease((tx) => tx.grant(quest(player)));
const grant: Call = (ledger, player) => ledger.grant(quest(player));

/** Runs `during` while another worker's orders are stopped in `record`, with their buyers locked. */
async function whileFrozen(buyers: string[], during: () => Promise<void>): Promise<void> {
    const worker = new Ledger(client, { connectionString: game.url, max: 20 });
    let frozen = 0;
    let isResumed = false;
    const checkout = worker.checkout({
        ...APPROVING,
        async record(tx, { order }) {
            await tx.grant(quest(order, "purchase"));
            frozen++;
            await until(() => isResumed);
        },
    });
    const payments = Promise.all(buyers.map((order) => checkout.pay({ order })));
    await until(() => frozen === buyers.length);
    try {
        await during();
    } finally {
        isResumed = true;
        await payments.finally(() => worker.close());
    }
}

/** The orders stay frozen until the bystanders have been served. */
async function assertServed(ledger: Ledger, waiter: Call, bystanders: Call[], waitedSeconds = 0): Promise<void> {
    const [buyers, others] = [newPlayers(10), newPlayers(bystanders.length)];
    let waiting: Promise<unknown> | undefined;
    await whileFrozen(buyers, async () => {
        waiting = tally(buyers.map((buyer) => waiter(ledger, buyer)));
        const waits = `${LOCK_WAITS} AND query_start <= now() - interval '${waitedSeconds} s'`;
        await until(async () => (await game.pool.query(waits)).rows.length > 0);
        await Promise.all(bystanders.map((call, index) => call(ledger, others[index])));
        assert.deepEqual([await goldOf(game, ...others), await goldOf(game, ...buyers)], [others.length * 500, 0]);
    });
    assert.deepEqual(await waiting, { applied: 10 });
    assert.equal(await goldOf(game, ...buyers), 10 * 1000);
}

function sized(t: TestContext, max: number): Ledger {
    return open(t, { connectionString: game.url, max });
}

for (const [name, waiter] of Object.entries(AT_START)) {
    test(`ten buyers wait in a ${name}, and other players are served`, (t) =>
        assertServed(sized(t, 10), waiter, [grant, waiter, inWork]));
}

test("ten buyers wait in their work, and other players get grants", (t) => assertServed(sized(t, 10), inWork, [grant]));

for (const size of [2, 4, 10]) {
    test(`buyers who have waited for seconds leave a pool of ${size} to others`, (t) =>
        assertServed(sized(t, size), AT_START.playerTransaction, [grant, AT_START.playerTransaction, inWork], 2));
}

test("a transaction's wait for its player ends after callTimeoutMs", async () => {
    const ledger = new Ledger(client, game.url, { callTimeoutMs: 4000 });
    const buyers = newPlayers(3);
    await whileFrozen(buyers, async () => {
        const calls = Object.values(AT_START).map((call, index) => call(ledger, buyers[index]));
        const refusal = { name: /^(Blocked|TakeoverFailed)Error$/, retryable: true };
        await Promise.all(calls.map((call) => assert.rejects(call, refusal)));
    });
    assert.equal(await goldOf(game, ...buyers), 3 * 500);
});

test("a busy player's transactions wait for their turns beyond callTimeoutMs", async () => {
    const ledger = new Ledger(null, game.url, { callTimeoutMs: 4000 });
    const player = newId();
    const calls = Array.from({ length: 40 }, (_, n) =>
        ledger.playerTransaction(player, async (tx) => {
            await tx.query("SELECT pg_sleep(0.2)");
            return tx.grant(quest(player, `quest-${n}`));
        }),
    );
    assert.deepEqual(await tally(calls), { applied: 40 });
    assert.equal(await goldOf(game, player), 40 * 500);
});

/** Other sessions keep a player's queue full until the ledger is served. Each holds the player for half a second. */
async function assertGetsTurn(t: TestContext, ledger: Ledger, sessions: number): Promise<void> {
    const others = open(t, { connectionString: game.url, max: sessions + 2 }, {}, null);
    const player = newId();
    let turns = 0;
    let isServed = false;
    const stream = async (): Promise<void> => {
        while (!isServed) {
            await others.withoutLease(async (tx) => {
                await tx.lockPlayer(player);
                turns++;
                if (!isServed) await tx.query("SELECT pg_sleep(0.5)");
            });
        }
    };
    const streams = Promise.all(Array.from({ length: sessions }, stream));
    await until(() => turns >= 2);
    try {
        await AT_START.playerTransaction(ledger, player);
    } finally {
        isServed = true;
        await streams;
    }
    assert.equal(await goldOf(game, player), 500);
}

describe("a busy player's transaction gets through the database's queue", { concurrency: true }, () => {
    test("with a short callTimeoutMs", (t) =>
        assertGetsTurn(t, open(t, game.url, { callTimeoutMs: 5500 }), 3));

    for (const size of [1, 2, 10]) {
        test(`on a pool of ${size}`, (t) => assertGetsTurn(t, sized(t, size), 9));
    }
});

test("a busy player's transaction gets through while the waiters for frozen orders have the long waits", async (t) => {
    const ledger = open(t, game.url, { callTimeoutMs: 8000 });
    const buyers = newPlayers(8);
    let waiting: Promise<unknown> | undefined;
    await whileFrozen(buyers, async () => {
        waiting = tally(buyers.map((buyer) => AT_START.playerTransaction(ledger, buyer)));
        const waits = `${LOCK_WAITS} AND query_start <= now() - interval '1.2 s'`;
        await until(async () => (await game.pool.query(waits)).rows.length >= 4);
        await assertGetsTurn(t, ledger, 11);
    }).finally(() => waiting);
});

test("more waiters than the pool lets queue all give up, and other players are served meanwhile", async (t) => {
    const ledger = open(t, game.url, { callTimeoutMs: 4000 });
    const buyers = newPlayers(10);
    await whileFrozen(buyers, async () => {
        let hasEnded = false;
        const calls = buyers.map((buyer) => AT_START.playerTransaction(ledger, buyer));
        const waiting = tally(calls).finally(() => (hasEnded = true));
        await until(async () => {
            await Promise.all([grant, AT_START.playerTransaction, inWork].map((call) => call(ledger, newId())));
            return hasEnded;
        });
        assert.deepEqual(await waiting, { TakeoverFailedError: 10 });
    });
});

test("the work runs once, with the session's own lock_timeout", async (t) => {
    const impatient = open(t, { connectionString: game.url, lock_timeout: 30 });
    const [locked, player] = newPlayers(2);
    let runs = 0;
    const call = (): Promise<void> =>
        impatient.playerTransaction(player, async (tx) => {
            runs++;
            assert.deepEqual(await tx.query("SHOW lock_timeout"), [{ lock_timeout: "30ms" }]);
            await tx.grant(quest(player));
            await tx.query("SELECT ledger.ledger_lock_player($1::text)", [locked]);
        });
    await open(t, game.url).playerTransaction(locked, () => assert.rejects(outside(call), { code: "55P03" }));
    assert.deepEqual([runs, await goldOf(game, player)], [1, 0]);
});

test("a stream of slow player transactions does not starve another transaction", async (t) => {
    const ledger = sized(t, 2);
    const player = newId();
    let begun = 0;
    let isServed = false;
    const stream = async (): Promise<void> => {
        while (!isServed) {
            await ledger.playerTransaction(newId(), async (tx) => {
                begun++;
                if (!isServed) await tx.query("SELECT pg_sleep(1.2)");
            });
        }
    };
    const streams = Promise.all([stream(), stream(), stream()]);
    await until(() => begun >= 2);
    await inWork(ledger, player).finally(() => (isServed = true));
    await streams;
    assert.equal(await goldOf(game, player), 500);
});

test("the loser of a deadlock can be retried", async () => {
    const ledger = new Ledger(client, game.url);
    const players = newPlayers(2);
    let granted = 0;
    const grantBoth = (index: number): Promise<void> =>
        ledger.withoutLease(async (tx) => {
            await tx.grant(quest(players[index], `quest-${index}`));
            granted++;
            await until(() => granted >= 2);
            await tx.grant(quest(players[1 - index], `quest-${index}`));
        });
    const results = await Promise.allSettled([0, 1].map(grantBoth));
    const errors = results.flatMap((result) =>
        result.status === "rejected" ? [result.reason as { code: string; retryable: boolean }] : [],
    );
    assert.deepEqual(
        errors.map(({ code, retryable }) => [code, retryable]),
        [["40P01", true]],
    );
    // An earlier retry could lock its first player before the other transaction wakes up, and deadlock again.
    await grantBoth(results.findIndex(({ status }) => status === "rejected"));
    assert.equal(await goldOf(game, ...players), 2000);
});
