// Without the option `insideTransaction`, a call joins a transaction only if that transaction's work is known to await it.

import assert from "node:assert/strict";
import { describe, test, type TestContext } from "node:test";

import { FenceClient, Ledger, type LedgerOptions } from "fence-client";
import PQueue from "p-queue";
import pg from "pg";

import { DRIVERS } from "./drivers.js";
import { client, newId, servers } from "./fixture.js";
import { createGame, goldOf, newPlayers, outcomeOf, quest, sword, tally, until } from "./game.js";

type Run = <T>(task: () => Promise<T>) => Promise<T>;

const game = await createGame();
const ledger = new Ledger(client, game.pool);
const REFUSAL = { name: "BlockedError", message: /on tx/, retryable: true };

function pQueue(): Run {
    const queue = new PQueue({ concurrency: 1 });
    return (task) => queue.add(task);
}

/** Each runs a later task in the async context of the first. */
const QUEUES: Record<string, () => Run> = {
    "p-queue": pQueue,
    "a batch on a timer"() {
        const batch: (() => void)[] = [];
        const flush = (): void => batch.splice(0).forEach((start) => start());
        return (task) =>
            new Promise((resolve, reject) => {
                if (batch.push(() => void task().then(resolve, reject)) === 1) setTimeout(flush);
            });
    },
    "a loop that its first caller starts"() {
        const tasks: (() => Promise<void>)[] = [];
        const drain = async (): Promise<void> => {
            for (; tasks.length > 0; void tasks.shift()) await tasks[0]();
        };
        return (task) =>
            new Promise((resolve, reject) => {
                if (tasks.push(() => task().then(resolve, reject)) === 1) void drain();
            });
    },
};

/** Queues `stranger`, from outside any transaction, behind a call that a failing transaction awaits. */
async function behindRollback<T>(on: Ledger, run: Run, stranger: () => Promise<T>, player = newId()): Promise<T> {
    let onQueued!: () => void;
    const queued = new Promise<void>((resolve) => (onQueued = resolve));
    let hasStarted = false;
    const start = (): Promise<T> => {
        hasStarted = true;
        return stranger();
    };
    const result = queued.then(() => run(start));
    const undone = on.playerTransaction(player, async (tx) => {
        await tx.grant(quest(player, "undone"));
        const own = run(() => on.grant(quest()));
        onQueued();
        await own;
        await until(() => hasStarted);
        // If the stranger's call had joined, its statements would run in between.
        for (let turn = 0; turn < 10; turn++) await tx.query("SELECT 1");
        throw new Error("undo");
    });
    return (await Promise.all([result, assert.rejects(undone, /undo/)]))[0];
}

function ledgerOnPool(t: TestContext, max: number, options?: LedgerOptions): Ledger {
    const pool = new pg.Pool({ connectionString: game.url, max });
    t.after(() => pool.end());
    return new Ledger(client, pool, options);
}

/** Also returns a promise of the warning that a call has joined. That call is still unanswered then. */
function watchedLedger(t: TestContext): [ledger: Ledger, joined: Promise<unknown>] {
    let onWarning!: (warning: Error) => void;
    const joined = new Promise<Error>((resolve) => (onWarning = resolve));
    const own = FenceClient.create(servers, { onWarning });
    t.after(() => own.close());
    return [new Ledger(own, game.pool), joined];
}

/** The result of a duplicate request, which takes the promise of a call that has joined a failing transaction. */
function duplicateOf<T>(t: TestContext, player: string, call: (on: Ledger) => Promise<T>): Promise<T> {
    const [on, joined] = watchedLedger(t);
    let inFlight: Promise<T> | undefined;
    const once = (): Promise<T> => (inFlight ??= call(on));
    const undone = assert.rejects(
        on.withoutLease(async (tx) => {
            await tx.grant(quest(player, "undone"));
            await once();
            throw new Error("undo");
        }),
    );
    return joined.then(once).finally(() => undone);
}

/** As a tracing agent does, it replaces two methods with ones that do the same. */
function traced(pool: pg.Pool): pg.Pool {
    for (const method of ["query", "connect"]) {
        const original = Reflect.get(pool, method) as (...args: unknown[]) => unknown;
        Reflect.set(pool, method, (...args: unknown[]) => original.apply(pool, args));
    }
    return pool;
}

for (const [name, createQueue] of Object.entries(QUEUES)) {
    test(`${name}: another request's grant survives the rollback`, async () => {
        const reward = quest();
        const { outcome } = await behindRollback(ledger, createQueue(), () => ledger.grant(reward));
        assert.deepEqual([outcome, await goldOf(game, reward.player)], ["applied", 500]);
    });
}

test("so do its spend, void and playerTransaction", async () => {
    const { player, event } = quest();
    const calls: [call: () => Promise<{ outcome: string }>, outcome: string, gold: number][] = [
        [() => ledger.playerTransaction(player, (tx) => tx.grant(quest(player))), "applied", 500],
        [() => ledger.grant(quest(player, "quest-2")), "applied", 1000],
        [() => ledger.spend(sword(player)), "applied", 900],
        [() => ledger.voidEvent({ player, event, reason: "refunded" }), "reversed", 400],
    ];
    for (const [call, outcome, gold] of calls) {
        const result = await behindRollback(ledger, pQueue(), call);
        assert.deepEqual([result.outcome, await goldOf(game, player)], [outcome, gold]);
    }
});

test("another request for the transaction's own player does not see its writes, and can repeat its grant", async () => {
    const player = newId();
    assert.equal(await behindRollback(ledger, pQueue(), () => ledger.get({ player, event: "undone" }), player), null);
    const grant = () => ledger.grant(quest(player));
    await assert.rejects(behindRollback(ledger, pQueue(), grant, player), REFUSAL);
    assert.deepEqual([(await grant()).outcome, await goldOf(game, player)], ["applied", 500]);
});

test("it is paid after the rollback if calls run alone", async () => {
    const [on, player] = [new Ledger(client, game.pool, { insideTransaction: "alone" }), newId()];
    const { outcome } = await behindRollback(on, pQueue(), () => on.grant(quest(player)), player);
    assert.deepEqual([outcome, await goldOf(game, player)], ["applied", 500]);
});

test("a grant whose promise another request shares does not join", async () => {
    const reward = quest();
    let shared: Promise<string> | undefined;
    const undone = ledger.withoutLease(async () => {
        const call = ledger.grant(reward);
        shared = outcomeOf(call);
        await call;
        throw new Error("undo");
    });
    await assert.rejects(undone, /undo/);
    assert.deepEqual([await shared, await goldOf(game, reward.player)], ["applied", 500]);
});

describe("a handler that cannot see the result is no second consumer", { concurrency: true }, () => {
    const handlers: Record<string, (call: Promise<unknown>) => Promise<unknown>> = {
        catch: (call) => call.catch(String),
        finally: (call) => call.finally(String),
        "finally and catch": (call) => call.finally(String).catch(String),
    };
    for (const [name, attach] of Object.entries(handlers)) {
        test(`${name}: the call commits or rolls back with the work`, async () => {
            for (const commits of [false, true]) {
                const players = newPlayers(2);
                const transaction = ledger.playerTransaction(players[0], async () => {
                    for (const player of players) {
                        const call = ledger.grant(quest(player));
                        void attach(call);
                        await call;
                    }
                    if (!commits) throw new Error("undo");
                });
                await (commits ? transaction : assert.rejects(transaction, /undo/));
                assert.equal(await goldOf(game, ...players), commits ? 1000 : 0);
            }
        });

        test(`${name}: a request that takes the result through it is paid`, async () => {
            const reward = quest();
            let shared: Promise<unknown> | undefined;
            const undone = ledger.withoutLease(async () => {
                const call = ledger.grant(reward);
                shared = attach(call).then(() => goldOf(game, reward.player));
                await call;
                throw new Error("undo");
            });
            await assert.rejects(undone, /undo/);
            assert.deepEqual([await shared, await goldOf(game, reward.player)], [500, 500]);
        });
    }

    test("it runs before the work continues, and can make a call that joins", async () => {
        const player = newId();
        await ledger.playerTransaction(player, async () => {
            const seen: string[] = [];
            const call = ledger.spend(sword(player));
            call.catch(() => seen.push("catch"));
            call.finally(() => seen.push("finally")).catch(String);
            await assert.rejects(call, { name: "InsufficientBalanceError" });
            assert.deepEqual(seen, ["catch", "finally"]);
            await ledger.spend(sword(player)).catch(() => ledger.grant(quest(player)));
            await ledger.spend(sword(player)).finally(() => ledger.grant(quest(player, "quest-2")) as unknown);
        });
        assert.equal(await goldOf(game, player), 900);
    });
});

describe("a call that has joined, and then gets a second consumer", { concurrency: true }, () => {
    const writes: Record<string, (on: Ledger, player: string) => Promise<unknown>> = {
        grant: (on, player) => on.grant(quest(player, "quest-2")),
        spend: (on, player) => on.spend(sword(player)),
        void: (on, player) => on.voidEvent({ player, event: "quest-1", reason: "refunded" }),
    };
    for (const [name, write] of Object.entries(writes)) {
        test(`is refused if it is a ${name}`, async (t) => {
            const player = newId();
            await ledger.grant(quest(player));
            const duplicate = duplicateOf(t, player, (on) => write(on, player));
            await assert.rejects(duplicate, { ...REFUSAL, name: "OutcomeUnknownError" });
            assert.equal(await goldOf(game, player), 500);
        });
    }

    test("runs again by itself if it is a read", async (t) => {
        const player = newId();
        const report = await duplicateOf(t, player, (on) => on.get({ player, event: "undone" }));
        assert.deepEqual([report, await goldOf(game, player)], [null, 0]);
    });

    for (const commits of [false, true]) {
        test(`reports the ${commits ? "commit" : "rollback"} if the work has stopped waiting`, async (t) => {
            const [[on, joined], reward] = [watchedLedger(t), quest()];
            let outcome: Promise<string> | undefined;
            const transaction = on.withoutLease(async (tx) => {
                const call = on.grant(reward);
                await Promise.race([call, joined]);
                outcome = outcomeOf(call);
                await until(async () => (await tx.get({ player: reward.player, event: reward.event })) !== null);
                assert(commits);
            });
            await (commits ? transaction : assert.rejects(transaction));
            assert.deepEqual(
                [await outcome, await goldOf(game, reward.player)],
                commits ? ["applied", 500] : ["RolledBackError", 0],
            );
        });
    }
});

for (const [name, connect] of Object.entries(DRIVERS).filter(([name]) => name !== "pg Client")) {
    test(`${name}: more transactions than connections await one queue, among other requests`, async (t) => {
        const driver = await connect(game.url);
        t.after(() => driver.close());
        const [on, run] = [new Ledger(client, driver.db), pQueue()];
        const players = newPlayers(45);
        const requests = players.map(async (player, n) => {
            if (n % 3 === 0) return run(() => on.grant(quest(player)));
            return on.withoutLease(async () => {
                const result = await run(() => on.grant(quest(player)));
                assert(n % 3 === 1);
                return result;
            });
        });
        assert.deepEqual(await tally(requests), { applied: 30, AssertionError: 15 });
        assert.equal(await goldOf(game, ...players), 45 * 500);
    });
}

describe("a queued call that waits for the transaction that awaits it names tx", { concurrency: true }, () => {
    test("at its lease, even without a limit on waits", async (t) => {
        const [on, player] = [ledgerOnPool(t, 10, { waitMs: Infinity }), newId()];
        await on.playerTransaction(player, async (tx) => {
            const calls = [
                () => on.grant(quest(player)),
                () => on.playerTransaction(player, (own) => own.grant(quest(player))),
            ];
            await Promise.all(calls.map((call) => assert.rejects(pQueue()(call), REFUSAL)));
            await tx.grant(quest(player, "quest-2"));
        });
        assert.equal(await goldOf(game, player), 500);
    });

    test("at its player's lock", async (t) => {
        const [on, { player, event }] = [ledgerOnPool(t, 10), quest()];
        await on.withoutLease(async (tx) => {
            await tx.grant(quest(player));
            const refund = pQueue()(() => on.voidEvent({ player, event, reason: "refunded" }));
            await assert.rejects(refund, REFUSAL);
        });
        assert.equal(await goldOf(game, player), 500);
    });

    test("at its only connection", async (t) => {
        const [on, reward] = [ledgerOnPool(t, 1), quest()];
        const call = on.withoutLease(() => pQueue()(() => on.grant(reward)));
        await assert.rejects(call, REFUSAL);
        await on.grant(quest(reward.player, "quest-2"));
        assert.equal(await goldOf(game, reward.player), 500);
    });

    test("in the context of another request, after waitMs", async (t) => {
        const [on, run, player] = [ledgerOnPool(t, 10, { waitMs: 100 }), pQueue(), newId()];
        let isQueued = false;
        void run(() => until(() => isQueued));
        const call = on.playerTransaction(player, () => {
            isQueued = true;
            return run(() => on.grant(quest(player)));
        });
        await assert.rejects(call, { name: "LeaseHeldError", message: /on tx/ });
        assert.equal(await goldOf(game, player), 0);
    });

    test("but one that the work awaits later joins it", async (t) => {
        const on = ledgerOnPool(t, 10);
        const [leased, locked] = newPlayers(2);
        const undone = on.playerTransaction(leased, async (tx) => {
            await tx.lockPlayer(locked);
            const calls = [leased, locked].map((player) => outcomeOf(on.grant(quest(player))));
            await tx.query("SELECT pg_sleep(0.05)");
            assert.deepEqual(await Promise.all(calls), ["applied", "applied"]);
            throw new Error("undo");
        });
        await assert.rejects(undone, /undo/);
        assert.equal(await goldOf(game, leased, locked), 0);
    });
});

test("a call that the work awaits directly joins it, with one warning", async (t) => {
    const warnings: Error[] = [];
    const own = FenceClient.create(servers, { onWarning: (warning) => warnings.push(warning) });
    t.after(() => own.close());
    const on = new Ledger(own, game.pool);
    const player = newId();
    const grant = (event: string): Promise<unknown> => on.grant(quest(player, event));
    const undone = on.playerTransaction(player, async (tx) => {
        await grant("await");
        await grant("then").then(String).catch(String).finally(String);
        await Promise.all([grant("all-1"), grant("all-2")]);
        await Promise.allSettled([grant("all-settled")]);
        await Promise.any([grant("any")]);
        await Promise.race([grant("race")]);
        await own.withLease(newId(), () => grant("with-lease"));
        const later = grant("later");
        await tx.query("SELECT 1");
        await later;
        const [{ balance }] = await tx.query("SELECT balance FROM wallet WHERE player = $1", [player]);
        assert.equal(balance, "4500");
        throw new Error("undo");
    });
    await assert.rejects(undone, /undo/);
    assert.equal(await goldOf(game, player), 0);
    assert.deepEqual(
        warnings.map(({ message }) => /deprecated.*on tx/.test(message)),
        [true],
    );
});

test("on a traced pool, a grant in a transaction is paid by itself", async (t) => {
    const pool = traced(new pg.Pool({ connectionString: game.url }));
    t.after(() => pool.end());
    const on = new Ledger(client, pool, { schema: "ledger" });
    const players = newPlayers(30);
    const calls = players.map((player) => on.transaction(newId(), () => on.grant(quest(player))));
    assert.deepEqual(await tally(calls), { applied: 30 });
    assert.equal(await goldOf(game, ...players), 30 * 500);

    const ownPlayer = on.playerTransaction(players[0], () => on.grant(quest(players[0], "quest-2")));
    await assert.rejects(ownPlayer, { name: "TypeError", message: /call it on tx/ });
    assert.equal(await goldOf(game, players[0]), 500);
});
