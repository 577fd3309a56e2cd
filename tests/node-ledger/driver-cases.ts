// What `join`, `fence` and the option `begin` must do on every library.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { describe, test, type TestContext } from "node:test";

import {
    Ledger,
    type LedgerTransaction,
    NoTransactionError,
    RolledBackError,
    StaleTokenError,
    TransactionTimeoutError,
} from "fence-client";
import pg from "pg";

import { type Driver, INSERT, type Joinable } from "./driver.js";
import { client, credit, creditsOf, newId, open, outside, withPort } from "./fixture.js";
import { APPROVING, createGame, createRole, fee, goldOf, newPlayers, quest, retried, sword, tally, until } from "./game.js";

type Connect = (url: string, max?: number) => Driver | Promise<Driver>;

interface Subject {
    readonly driver: Driver;
    /** Its transactions run in the library's. */
    readonly ledger: Ledger<Joinable>;
}

/** Runs `work` in a transaction of the library. */
type Way = (subject: Subject, player: string, work: (tx: LedgerTransaction<Joinable>) => Promise<unknown>) => Promise<unknown>;

const PGBOUNCER_PORT = Number(process.env.LEASE_TEST_PGBOUNCER_PORT);
const BIGINT_MAX = 2n ** 63n - 1n;
const DUPLICATE = "INSERT INTO credit VALUES (0, 'a'), (0, 'b')";
const reason = "refunded";
const game = await createGame();
const plain = new Ledger(client, game.url);

const WAYS: Record<string, Way> = {
    join: ({ driver, ledger }, _, work) => driver.begin(async (db) => work(await ledger.join(db))),
    begin: ({ ledger }, player, work) => ledger.playerTransaction(player, work),
};

async function stateOf(player: string): Promise<[gold: number, credits: number]> {
    return [await goldOf(game, player), await creditsOf(player, game.pool)];
}

async function start(t: TestContext, connect: Connect, url = game.url, max?: number): Promise<Subject> {
    const driver = await connect(url, max);
    const ledger = new Ledger<Joinable>(client, url, { begin: driver.begin });
    t.after(() => Promise.all([ledger.close(), driver.close()]));
    return { driver, ledger };
}

/** Grants the player's quest, together with a credit. */
function pay(subject: Subject, way: Way, player: string, fails = false): Promise<unknown> {
    return way(subject, player, async (tx) => {
        if ((await tx.grant(quest(player))).outcome === "applied") await subject.driver.insert(tx.db, player);
        if (fails) throw new Error("undo");
    });
}

/** Fails the work while its call is in progress, and waits for both. */
async function abandon(subject: Subject, way: Way, player: string, call: Parameters<Way>[2]): Promise<void> {
    const calls: Promise<unknown>[] = [];
    const undone = way(subject, player, (tx) => {
        calls.push(call(tx));
        return Promise.all([Promise.reject(new Error("undo")), ...calls]);
    });
    await assert.rejects(undone, /undo/);
    await Promise.allSettled(calls);
}

/** Each call that the ledger can refuse. The player has the purchase `quest-1`, and a voided `shop:voided`. */
const REFUSALS: [error: string, call: (tx: LedgerTransaction<Joinable>, player: string) => Promise<unknown>][] = [
    ["ConflictError", (tx, player) => tx.grant({ ...quest(player), items: { gold: 1 } })],
    ["ConflictError", (tx, player) => tx.grant({ ...quest(player, "other"), sourceKey: player })],
    ["WalletRejectedError", (tx, player) => tx.grant({ ...quest(player, "huge"), items: { gold: BIGINT_MAX } })],
    ["RangeError", (tx, player) => tx.grant(quest(player, "quest:NaN"))],
    ["InsufficientBalanceError", (tx, player) => tx.spend({ ...fee(player), cost: { gold: 501 } })],
    ["ClaimVoidedError", (tx, player) => tx.spend(sword(player, "shop:voided"))],
    ["NotGrantedError", (tx) => tx.refundPart({ sourceKey: newId(), refunded: 3, price: 10, reason })],
    ["RangeError", (tx, player) => tx.refundPart({ sourceKey: player, refunded: 11, price: 10, reason })],
    ["RangeError", (tx, player) => tx.voidEvent({ player, event: "quest:NaN", reason })],
    ["RangeError", (tx, player) => tx.voidSource({ sourceKey: player, reason: "" })],
    ["RangeError", (tx, player) => tx.get({ player, event: "bad id" })],
    ["SchemaError", (tx, player) => tx.balances(player)],
];

function testWay(connect: Connect, name: string, way: Way): void {
    test(`${name}: a grant commits or rolls back with the library's own write, once`, async (t) => {
        const [subject, player] = [await start(t, connect), newId()];
        await assert.rejects(pay(subject, way, player, true), /undo/);
        assert.deepEqual(await stateOf(player), [0, 0]);
        await Promise.all([pay(subject, way, player), pay(subject, way, player)]);
        assert.deepEqual(await stateOf(player), [500, 1]);
    });

    test(`${name}: values and results are exact`, async (t) => {
        const key = { player: newId(), event: "추석-출석-2026" };
        const details = { items: { rare_gems: BIGINT_MAX }, metadata: { note: `'"\\ $1 ? :name` } };
        await way(await start(t, connect), key.player, async (tx) => {
            assert.deepEqual((await tx.grant({ ...key, ...details })).balances, details.items);
            const { items, metadata } = (await tx.get(key)) ?? assert.fail();
            assert.deepEqual({ items, metadata }, details);
            assert.deepEqual((await tx.voidEvent({ ...key, reason })).balances, { rare_gems: 0n });
        });
    });

    test(`${name}: a caught refusal loses no earlier write`, async (t) => {
        const [subject, player] = [await start(t, connect), newId()];
        await plain.voidEvent({ player, event: "shop:voided", reason });
        await way(subject, player, async (tx) => {
            await tx.grant({ ...quest(player), sourceKey: player });
            for (const [name, call] of REFUSALS) await assert.rejects(call(tx, player), { name }, String(call));
            await subject.driver.insert(tx.db, player);
        });
        assert.deepEqual(await stateOf(player), [500, 1]);
    });

    test(`${name}: tx writes nothing after its transaction`, async (t) => {
        const player = newId();
        const ended: LedgerTransaction<Joinable>[] = [];
        await way(await start(t, connect), player, (tx) => Promise.resolve(ended.push(tx)));
        await assert.rejects(ended[0].grant(quest(player)), NoTransactionError);
        assert.deepEqual(await stateOf(player), [0, 0]);
    });

    test(`${name}: a grant in progress does not outlast a rollback`, async (t) => {
        const player = newId();
        await abandon(await start(t, connect), way, player, (tx) => tx.grant(quest(player)));
        assert.deepEqual(await stateOf(player), [0, 0]);
    });

    test(`${name}: works behind PgBouncer`, { skip: !PGBOUNCER_PORT }, async (t) => {
        const subject = await start(t, connect, withPort(game.url, PGBOUNCER_PORT));
        const players = newPlayers(6);
        await Promise.all([...players, ...players].map((player) => pay(subject, way, player)));
        for (const player of players) assert.deepEqual(await stateOf(player), [500, 1]);
    });
}

function testStatements(connect: Connect, name: string, way: Way): void {
    test(`${name}: a statement returns its rows or their number, and none runs after the transaction`, async (t) => {
        const player = newId();
        const ended: LedgerTransaction<Joinable>[] = [];
        await way(await start(t, connect), player, async (tx) => {
            ended.push(tx);
            assert.equal(await credit(tx, player), 1);
            const rows = await tx.query("SELECT subject FROM credit WHERE subject = $1", [player]);
            assert.deepEqual([...rows], [{ subject: player }]);
            assert.equal(await tx.update("DELETE FROM credit WHERE subject = $1", [player]), 1);
        });
        await assert.rejects(credit(ended[0], player), NoTransactionError);
        assert.deepEqual(await stateOf(player), [0, 0]);
    });

    test(`${name}: a statement in progress does not outlast a rollback`, async (t) => {
        const [subject, player] = [await start(t, connect), newId()];
        await abandon(subject, way, player, (tx) => tx.update(INSERT, [player]));
        await abandon(subject, way, player, (tx) => tx.query(INSERT, [player]));
        assert.deepEqual(await stateOf(player), [0, 0]);
    });

    test(`${name}: concurrent statements run in the order of their calls`, async (t) => {
        const [subject, player] = [await start(t, connect), newId()];
        await way(subject, player, async (tx) => {
            const remove = (): Promise<number> => tx.update("DELETE FROM credit WHERE subject = $1", [player]);
            const [counts] = await Promise.all([
                Promise.all([credit(tx, player), credit(tx, player), remove(), credit(tx, player)]),
                subject.ledger.join(tx.db).then((other) => other.get({ player, event: "other" })),
                tx.grant(quest(player)),
            ]);
            assert.deepEqual(counts, [1, 1, 2, 1]);
        });
        assert.deepEqual(await stateOf(player), [500, 1]);
    });
}

function testRefusedStatements(connect: Connect): void {
    test("join and fence: a statement on tx is refused, and fails the transaction even if it is not awaited", async (t) => {
        const [{ driver, ledger }, player] = [await start(t, connect), newId()];
        await using lease = await client.acquire(player);
        for (const enter of [(db: Joinable) => ledger.join(db), (db: Joinable) => ledger.fence(db, lease)]) {
            for (const call of ["query", "update"] as const) {
                const entry = driver.begin(async (db) => {
                    const tx = await enter(db);
                    await tx.grant(quest(player));
                    void Promise.allSettled([tx[call](INSERT, [player])]);
                });
                await assert.rejects(entry, { name: "TypeError", message: new RegExp(`^tx.${call} .* your own db`) });
            }
        }
        assert.deepEqual(await stateOf(player), [0, 0]);
    });
}

function testConfirm(connect: Connect): void {
    test("join: commitId and confirm succeed only if the grant was committed", async (t) => {
        const [{ driver, ledger }, player] = [await start(t, connect), newId()];
        const grant = async (failing?: "before" | "after"): Promise<void> => {
            const id = await driver.begin(async (db) => {
                const ignoreDuplicate = (): Promise<unknown> => Promise.allSettled([driver.run(db, DUPLICATE)]);
                await (await ledger.join(db)).grant(quest(player));
                if (failing === "before") await ignoreDuplicate();
                const commitId = await ledger.commitId(db);
                if (failing === "after") await ignoreDuplicate();
                return commitId;
            });
            await ledger.confirm(id as string);
        };
        // postgres.js and Kysely report the failure themselves.
        await assert.rejects(grant("after"), /rolled back|duplicate key|was aborted/);
        await assert.rejects(grant("before"), RolledBackError);
        assert.deepEqual(await stateOf(player), [0, 0]);
        await grant();
        assert.deepEqual(await stateOf(player), [500, 0]);
    });
}

function testConnectionLimit(connect: Connect): void {
    test("join: needs no connection beyond the library's", async (t) => {
        const subject = await start(t, connect, await createRole(game, "CONNECTION LIMIT 2"), 2);
        const players = newPlayers(6);
        await Promise.all(players.map((player) => pay(subject, WAYS.join, player)));
        for (const player of players) assert.deepEqual(await stateOf(player), [500, 1]);
    });

    test("begin: at the connection limit, a call is retryable, and is paid once there is room", async (t) => {
        const url = await createRole(game, "CONNECTION LIMIT 2");
        const subject = await start(t, connect, url, 1);
        await subject.driver.begin(() => Promise.resolve());
        const other = new pg.Client(url);
        await other.connect();
        const players = newPlayers(6);
        await assert.rejects(pay(subject, WAYS.begin, players[0]), { retryable: true }).finally(() => other.end());
        await Promise.all(players.map((player) => retried(() => pay(subject, WAYS.begin, player))));
        for (const player of players) assert.deepEqual(await stateOf(player), [500, 1]);
    });
}

function testFences(connect: Connect, survivesTakeover: boolean): void {
    test("fence: refuses a stale lease, and anything but a transaction", async (t) => {
        const [{ driver, ledger }, player] = [await start(t, connect), newId()];
        const lease = await client.acquire(player);
        await assert.rejects(ledger.fence(driver.root, lease), NoTransactionError);
        await assert.rejects(async () => (await ledger.join(driver.root)).grant(quest(player)), NoTransactionError);
        await driver.begin(async (db) => {
            assert((await (await ledger.fence(db, lease)).grant(quest(player))).fenced);
        });
        await lease.release();
        await plain.transaction(player, () => undefined);
        const late = driver.begin(async (db) => {
            await driver.insert(db, player);
            await ledger.fence(db, lease);
        });
        await assert.rejects(late, StaleTokenError);
        assert.deepEqual(await stateOf(player), [500, 0]);
    });

    test("begin: a takeover rolls the work back", { skip: !survivesTakeover }, async (t) => {
        const [subject, player] = [await start(t, connect), newId()];
        const call = subject.ledger.transaction(plain.playerLease(player), async (tx, lease) => {
            await tx.grant(quest(player));
            await subject.driver.insert(tx.db, player);
            await lease.release();
            await outside(() => plain.transaction(lease.name, () => undefined));
        });
        await assert.rejects(call, StaleTokenError);
        assert.deepEqual(await stateOf(player), [0, 0]);
        await pay(subject, WAYS.begin, player);
        assert.deepEqual(await stateOf(player), [500, 1]);
    });
}

function testBegin(connect: Connect): void {
    test("begin: reports the rollback after a swallowed error", async (t) => {
        const [{ ledger }, player] = [await start(t, connect), newId()];
        const call = ledger.playerTransaction(player, async (tx) => {
            await tx.grant(quest(player));
            await tx.query("SELECT 1 / 0").catch(() => undefined);
        });
        await assert.rejects(call, RolledBackError);
        assert.deepEqual(await stateOf(player), [0, 0]);
    });

    test("join: an ended tx neither writes in its connection's next transaction, nor aborts it", async (t) => {
        const [{ driver, ledger }, player] = [await start(t, connect, game.url, 1), newId()];
        const ended: LedgerTransaction<Joinable>[] = [];
        await driver.begin(async (db) => ended.push(await ledger.join(db)));
        await driver.begin(async (db) => {
            await assert.rejects(ended[0].grant(quest(player)), NoTransactionError);
            await driver.insert(db, player);
        });
        assert.deepEqual(await stateOf(player), [0, 1]);
    });

    test("begin: a checkout records in the library's transaction", async (t) => {
        const [{ driver, ledger }, orders] = [await start(t, connect), newPlayers(4)];
        const checkout = ledger.checkout({
            ...APPROVING,
            async record(tx, { order }) {
                await tx.grant(quest(order));
                await driver.insert(tx.db, order);
            },
        });
        assert.deepEqual(await tally(orders.map((order) => checkout.pay({ order }))), { approved: 4 });
        for (const order of orders) assert.deepEqual(await stateOf(order), [500, 1]);
    });
}

function testTimeLimits(connect: Connect, survivesTakeover: boolean): void {
    for (const place of ["the transaction", "a savepoint"]) {
        test(`begin: work that hangs in ${place} frees its player, and commits nothing when it resumes`, async (t) => {
            const [{ driver, ledger }, player] = [await start(t, connect, game.url, 1), newId()];
            const limited = open(t, game.url, { begin: driver.begin, transactionTimeoutMs: 300 });
            const events = new EventEmitter();
            const resumed = once(events, "resume");
            let late: Promise<PromiseSettledResult<unknown>[]> = Promise.resolve([]);
            const work = async (tx: LedgerTransaction<Joinable>) => {
                await tx.grant(quest(player));
                await driver.insert(tx.db, player);
                await tx.query("SELECT set_config('idle_in_transaction_session_timeout', '0', true)");
                if (place === "a savepoint") await driver.run(tx.db, "SAVEPOINT nested");
                await resumed;
                const write = async () => await driver.insert(tx.db, player);
                return Promise.allSettled([write(), credit(tx, player), limited.grant(quest(player, "beside"))]);
            };
            await assert.rejects(limited.playerTransaction(player, (tx) => (late = work(tx))), TransactionTimeoutError);
            await retried(() => plain.voidEvent({ player, event: "other", reason }));
            await plain.grant(quest(player, "next"));

            events.emit("resume");
            assert(!(await late.catch(() => [])).some(({ status }) => status === "fulfilled"));
            // This needs the library's only connection.
            await pay({ driver, ledger }, WAYS.begin, player);
            assert.deepEqual(await stateOf(player), [1000, 1]);
        });
    }

    test("begin: a limit that falls in a nested transaction leaves the pool usable, and commits nothing", async (t) => {
        const [{ driver, ledger }, player] = [await start(t, connect, game.url, 1), newId()];
        const { nest } = driver;
        if (!nest) {
            t.skip("the library has no nested transactions");
            return;
        }
        const limited = open(t, game.url, { begin: driver.begin, transactionTimeoutMs: 1000 });
        const events = new EventEmitter();
        const resumed = once(events, "resume");
        let late: Promise<unknown> = Promise.resolve();
        const work = async (db: Joinable) =>
            await nest(db, async (nested) => {
                await driver.insert(nested, player);
                await resumed;
                await driver.insert(nested, player);
            });
        await assert.rejects(limited.playerTransaction(player, (tx) => (late = work(tx.db))), TransactionTimeoutError);
        await retried(() => plain.voidEvent({ player, event: "other", reason }));

        events.emit("resume");
        await assert.rejects(late);
        // These need the library's only connection.
        await driver.run(driver.root, "SELECT 1");
        await pay({ driver, ledger }, WAYS.begin, player);
        assert.deepEqual(await stateOf(player), [500, 1]);
    });

    test("begin: the idle limit follows the option, and its error names that", { skip: !survivesTakeover }, async (t) => {
        const [{ driver }, player] = [await start(t, connect), newId()];
        const patient = open(t, game.url, { begin: driver.begin, transactionTimeoutMs: 115_000 });
        const paused = patient.playerTransaction(player, async (tx) => {
            const idle = "idle_in_transaction_session_timeout";
            assert.deepEqual(await tx.query(`SELECT current_setting('${idle}') AS idle`), [{ idle: "2min" }]);
            const [{ pid }] = await tx.query<{ pid: number }>(`SELECT pg_backend_pid() AS pid, set_config('${idle}', '50', true)`);
            await until(async () => (await game.pool.query("SELECT FROM pg_stat_activity WHERE pid = $1", [pid])).rowCount === 0);
            await driver.insert(tx.db, player);
        });
        await assert.rejects(paused, /transactionTimeoutMs/);
        assert.deepEqual(await stateOf(player), [0, 0]);
    });
}

export function testDriver(name: string, connect: Connect, { survivesTakeover = true, showsRollback = true } = {}): void {
    describe(name, () => {
        for (const [title, way] of Object.entries(WAYS)) testWay(connect, title, way);
        testStatements(connect, "begin", WAYS.begin);
        if (showsRollback) testStatements(connect, "join", WAYS.join);
        else testRefusedStatements(connect);
        testConfirm(connect);
        testConnectionLimit(connect);
        testFences(connect, survivesTakeover);
        testBegin(connect);
        testTimeLimits(connect, survivesTakeover);
    });
}
