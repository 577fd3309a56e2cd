// Replication stalls, an operator cancels the commits' waits, and the primary dies.

import assert from "node:assert/strict";
import type { TestContext } from "node:test";

import { type Attempt, FenceClient, Ledger } from "fence-client";

import type { Driver, Joinable } from "./driver.js";
import { newId, PATIENT, servers } from "./fixture.js";
import { quest, sword, until } from "./game.js";
import type { Pair } from "./postgres-pair.js";

/** A library in whose transactions the ledger runs its own, or null for the ledger's connections alone. */
export type Connect = ((url: string, max: number) => Driver | Promise<Driver>) | null;

/** One player's call on one driver. The player starts with 500 gold, from the event `start`. */
interface Run {
    readonly title: string;
    readonly player: string;
    readonly kind: Kind;
    driver: Driver | undefined;
    ledger: Ledger<Joinable>;
    /** The idempotency keys that the gateway has charged. */
    readonly charges: Set<string>;
    beforeReply?: () => Promise<void>;
}

interface Kind {
    readonly call: (run: Run) => Promise<unknown>;
    readonly goldAfter: number;
    /** It can run in the transaction of a library. */
    readonly isTransaction?: true;
    /** Replication stalls while the gateway has the charge. */
    readonly isCharged?: true;
}

async function pay({ ledger, player, charges, beforeReply }: Run): Promise<void> {
    const approval = { result: "approved" as const, amount: 1 };
    const charge = async ({ attemptId }: Attempt): Promise<typeof approval> => {
        charges.add(attemptId);
        await beforeReply?.();
        return approval;
    };
    const status = ({ attemptId }: Attempt): typeof approval | null => (charges.has(attemptId) ? approval : null);
    const checkout = ledger.checkout({
        gateway: { name: "demo", keyLifetimeMs: 3_600_000, charge, status },
        kind: player,
        price: () => ({ amount: 1, currency: "USD" }),
        record: (tx) => tx.grant(quest(player)),
    });
    assert.equal((await checkout.pay({ order: player })).group, "paid");
}

async function commitOwnTransaction({ ledger, driver, player }: Run): Promise<void> {
    let id: string | null = null;
    await driver?.begin(async (transaction) => {
        await (await ledger.join(transaction)).grant(quest(player));
        id = await ledger.commitId(transaction);
    });
    await ledger.confirm(id);
}

const inTransaction = { isTransaction: true, goldAfter: 1000 } as const;
const KINDS: Record<string, Kind> = {
    grant: { call: ({ ledger, player }) => ledger.grant(quest(player)), goldAfter: 1000 },
    spend: { call: ({ ledger, player }) => ledger.spend(sword(player)), goldAfter: 400 },
    voidEvent: {
        call: ({ ledger, player }) => ledger.voidEvent({ player, event: "start", reason: "refunded" }),
        goldAfter: 0,
    },
    voidSource: {
        call: ({ ledger, player }) => ledger.voidSource({ sourceKey: player, reason: "refunded" }),
        goldAfter: 0,
    },
    refundPart: {
        call: ({ ledger, player }) =>
            ledger.refundPart({ sourceKey: player, refunded: 3, price: 10, reason: "refunded" }),
        goldAfter: 350,
    },
    playerTransaction: {
        ...inTransaction,
        call: ({ ledger, player }) => ledger.playerTransaction(player, (tx) => tx.grant(quest(player))),
    },
    withoutLease: {
        ...inTransaction,
        call: ({ ledger, player }) => ledger.withoutLease((tx) => tx.grant(quest(player))),
    },
    "a transaction that calls SQL itself": {
        ...inTransaction,
        call: ({ ledger, player }) =>
            ledger.withoutLease((tx) =>
                tx.query(`SELECT outcome FROM ledger.ledger_grant($1, 'quest-1', '{"gold": 500}', unfenced => true)`, [
                    player,
                ]),
            ),
    },
    "the application's own transaction": { ...inTransaction, call: commitOwnTransaction },
    "pay, before its charge": { ...inTransaction, call: pay },
    "pay, after its charge": { ...inTransaction, call: pay, isCharged: true },
};

function resultOf(run: Run): Promise<string> {
    return run.kind.call(run).then(
        () => "succeeded",
        (error: unknown) => {
            const { name, message, retryable } = error as Error & { retryable?: boolean };
            const isUnconfirmed = name === "OutcomeUnknownError" && retryable && message.includes("not confirmed");
            return isUnconfirmed ? "unconfirmed" : String(error);
        },
    );
}

/** Names the runs whose value differs. */
function assertEach<T>(runs: Run[], values: T[], expected: (run: Run) => T, stage: string): void {
    const wrong = runs.flatMap((run, index) =>
        values[index] === expected(run) ? [] : [`${run.title}: ${String(values[index])}`],
    );
    assert.deepEqual(wrong, [], stage);
}

/** Makes every kind of call on every driver in one failover. */
export async function assertNothingIsLost(t: TestContext, pair: Pair, drivers: Record<string, Connect>): Promise<void> {
    // Each payment creates its checkout again, which causes a warning.
    const client = FenceClient.create(servers, { ...PATIENT, onWarning: () => undefined });
    t.after(() => client.close());
    const open = new Set<Pick<Run, "driver" | "ledger">>();
    const closeAll = async (): Promise<void> => {
        await Promise.all([...open].map(({ driver, ledger }) => ledger.close().then(driver?.close)));
        open.clear();
    };
    t.after(() => pair.run("resume").then(closeAll));
    const connect = async (name: string): Promise<Pick<Run, "driver" | "ledger">> => {
        // A library and its ledger each have this many, of the server's 100 connections.
        const max = Math.floor(45 / Object.keys(drivers).length);
        const driver = await drivers[name]?.(pair.url(), max);
        const config = { connectionString: pair.url(), max };
        const connected = { driver, ledger: new Ledger<Joinable>(client, config, { begin: driver?.begin }) };
        open.add(connected);
        return connected;
    };

    const runsOf = new Map<string, Run[]>();
    for (const name of Object.keys(drivers)) {
        const connected = await connect(name);
        const kinds = Object.entries(KINDS).filter(([, kind]) =>
            connected.driver ? kind.isTransaction : kind.call !== commitOwnTransaction,
        );
        const own = kinds.map(([title, kind]) => ({
            ...connected,
            title: `${name}, ${title}`,
            kind,
            player: newId(),
            charges: new Set<string>(),
        }));
        for (const { ledger, player } of own) await ledger.grant({ ...quest(player, "start"), sourceKey: player });
        runsOf.set(name, own);
    }
    const runs = [...runsOf.values()].flat();
    const gold = (): Promise<number[]> => pair.goldOf(runs.map(({ player }) => player));
    const charges = (): number[] => runs.map((run) => run.charges.size);

    let isStalled = false;
    const charged = runs.filter(({ kind }) => kind.isCharged);
    for (const run of charged) run.beforeReply = () => until(() => isStalled);
    const begun = new Map(charged.map((run) => [run, resultOf(run)]));
    await until(() => charged.every((run) => run.charges.size > 0));
    await pair.run("stall");
    isStalled = true;
    const results = await pair.cancelingWaits(Promise.all(runs.map((run) => begun.get(run) ?? resultOf(run))));
    assertEach(runs, results, () => "unconfirmed", "the first calls");
    const replays = await pair.cancelingWaits(Promise.all(runs.map(resultOf)));
    assertEach(runs, replays, () => "unconfirmed", "the retries during the stall");
    assertEach(runs, charges(), ({ kind }) => (kind.isCharged ? 1 : 0), "the charges during the stall");

    await closeAll();
    await pair.run("kill", "promote");
    assertEach(runs, await gold(), () => 500, "the gold after the failover");
    for (const [name, own] of runsOf) {
        const connected = await connect(name);
        for (const run of own) Object.assign(run, connected);
    }
    assertEach(runs, await Promise.all(runs.map(resultOf)), () => "succeeded", "the retries on the new primary");
    assertEach(runs, await gold(), ({ kind }) => kind.goldAfter, "the gold after the retries");
    assertEach(runs, charges(), ({ kind }) => (kind.call === pay ? 1 : 0), "the charges after the retries");
}
