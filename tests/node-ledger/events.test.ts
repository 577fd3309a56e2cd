// Writes on the ledger by the listeners of an event that a transaction's work emits.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { test, type TestContext } from "node:test";

import { type FenceError, InsideTransactionError, type Ledger } from "fence-client";

import { onPg } from "./driver.js";
import { credit, creditsOf, newId, open, relay, watchedClient } from "./fixture.js";
import { APPROVING, createGame, fee, goldOf, holdLock, outcomeOf, quest, sessionsOf, until } from "./game.js";

const game = await createGame();
// A commit with a row in this table waits for a lock, and then fails if the row says so.
await game.pool.query(`
    CREATE TABLE gate (fails boolean);
    CREATE FUNCTION pass_gate() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN PERFORM pg_advisory_xact_lock(1); ASSERT NOT NEW.fails, 'the commit fails'; RETURN NULL; END $$;
    CREATE CONSTRAINT TRIGGER pass AFTER INSERT ON gate INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION pass_gate()`);

const LEDGERS: Record<string, (t: TestContext) => Ledger<unknown>> = {
    "own transaction": (t) => open(t, game.url),
    "option begin"(t) {
        const driver = onPg(game.url);
        t.after(driver.close);
        return open<unknown>(t, game.url, { begin: driver.begin });
    },
};

/** As with NestJS's `@OnEvent`, the emitter neither awaits the listener nor sees its error. */
function listen(listener: () => Promise<{ outcome: string }>): { emit: () => void; outcome: Promise<unknown> } {
    const events = new EventEmitter();
    events.on("paid", () => void outcomeOf(listener()).then((outcome) => events.emit("done", outcome)));
    return { emit: () => events.emit("paid"), outcome: once(events, "done").then(([outcome]): unknown => outcome) };
}

async function stateOf(player: string): Promise<[credits: number, gold: number]> {
    return [await creditsOf(player, game.pool), await goldOf(game, player)];
}

for (const [name, openLedger] of Object.entries(LEDGERS)) {
    test(`${name}: an order is not recorded if its listener's grant is refused`, async (t) => {
        const [ledger, order] = [openLedger(t), newId()];
        const { emit, outcome } = listen(() => ledger.grant(quest(order)));
        const checkout = ledger.checkout({ ...APPROVING, record: (tx) => credit(tx, order).then(emit) });
        await assert.rejects(checkout.pay({ order }), InsideTransactionError);
        const [{ state }] = await checkout.attempts(order);
        assert.deepEqual([await outcome, state, await stateOf(order)], ["InsideTransactionError", "unrecorded", [0, 0]]);
    });

    for (const fails of [false, true]) {
        test(`${name}: a grant during a commit that ${fails ? "fails is refused" : "succeeds follows it"}`, async (t) => {
            const [ledger, player] = [openLedger(t), newId()];
            const unlock = await holdLock(t, game, "SELECT pg_advisory_xact_lock(1)");
            const { emit, outcome } = listen(async () => {
                await until(async () => (await sessionsOf(game, "wait_event = 'advisory'")) > 0);
                const [result] = await Promise.all([ledger.grant(quest(player)), ledger.close(), unlock()]);
                return result;
            });
            const transaction = ledger.withoutLease(async (tx) => {
                await tx.query("INSERT INTO gate VALUES ($1)", [fails]);
                await credit(tx, player).then(emit);
            });
            await (fails ? assert.rejects(transaction, /the commit fails/) : transaction);
            const expected = fails ? ["InsideTransactionError", [0, 0]] : ["applied", [1, 500]];
            assert.deepEqual([await outcome, await stateOf(player)], expected);
        });
    }

    test(`${name}: a timer that outlasts a rollback writes as usual`, async (t) => {
        const [ledger, player] = [openLedger(t), newId()];
        let hasSettled = false;
        const { emit, outcome } = listen(() => until(() => hasSettled).then(() => ledger.grant(quest(player))));
        const undone = ledger.withoutLease(() => {
            emit();
            throw new Error("undo");
        });
        await assert.rejects(undone, /undo/);
        // Node.js 20 tracks contexts only while some transaction is in progress.
        await ledger.withoutLease(async () => {
            hasSettled = true;
            await outcome;
        });
        assert.deepEqual([await outcome, await stateOf(player)], ["applied", [0, 500]]);
    });
}

test("a listener that repeats retryable errors does not pay a gift whose cost was rolled back", async (t) => {
    const [ledger, sender, friend] = [open(t, game.url), newId(), newId()];
    await ledger.grant(quest(sender));
    const give = (): Promise<{ outcome: string }> =>
        ledger.grant(quest(friend)).catch(async (error: unknown) => {
            if (!(error as FenceError).retryable) throw error;
            await Promise.allSettled([gift]);
            return give();
        });
    const { emit, outcome } = listen(give);
    const gift = ledger.playerTransaction(sender, (tx) => tx.spend(fee(sender)).then(emit));
    await assert.rejects(gift, InsideTransactionError);
    assert.deepEqual([await outcome, await goldOf(game, sender, friend)], ["InsideTransactionError", 500]);
});

test("a grant during a commit whose reply is lost is refused with a warning", async (t) => {
    const [[client, warnings], player] = [watchedClient(t), newId()];
    const steps = new EventEmitter();
    const url = await relay(t, game.url, (reply) => reply.includes("COMMIT\0") && steps.emit("commit"));
    const ledger = open(t, url, {}, client);
    const { emit, outcome } = listen(() => once(steps, "commit").then(() => ledger.grant(quest(player))));
    const transaction = ledger.withoutLease((tx) => credit(tx, player).then(emit));
    await assert.rejects(transaction, { name: "OutcomeUnknownError" });
    assert.deepEqual([await outcome, await stateOf(player)], ["InsideTransactionError", [1, 0]]);
    assert.match(warnings.join(), /grant was not sent.* may or may not have committed/);
});
