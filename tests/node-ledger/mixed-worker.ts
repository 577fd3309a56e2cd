// Runs the jobs that mixed.test.ts sends, each through its entry point, and prints their results.
//
// Arguments: the store's address, the database's URL, and `fail` or `grant-unfenced`.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { type Fence, FenceClient, Ledger, type LedgerOptions } from "fence-client";
import PQueue from "p-queue";
import pg from "pg";

import type { Job } from "./mixed-plan.js";
import type { Result } from "./mixed-results.js";

export interface Message {
    readonly id: number;
    readonly job: Job;
    readonly serviceUrl: string;
    /** Stops the process before the job's transaction commits. */
    readonly pauses?: boolean;
}

const LEASE = { ttlMs: 1000, waitMs: 2000 };
const reason = "refunded";
const [store, url, choice] = process.argv.slice(2);
const client = FenceClient.create(store, { operationTimeoutMs: 500, onWarning: () => undefined });
const options = { ...LEASE, whenStoreUnavailable: choice as LedgerOptions["whenStoreUnavailable"] };
/** Each pool has fewer connections than this worker has concurrent jobs. */
const ledger = new Ledger(client, { connectionString: url, max: 2 }, options);
const pool = new pg.Pool({ connectionString: url, max: 2 }).on("error", () => undefined);
const queue = new PQueue({ concurrency: 1 });
const queueLedger = new Ledger(client, { connectionString: url, max: 2 }, { ...options, insideTransaction: "alone" });

/** The fields of every entry point's reply that this test reads. */
interface Reply {
    readonly outcome?: string;
    readonly delivery?: string | null;
    readonly balances?: Readonly<Record<string, bigint | string>> | null;
    readonly owed?: unknown;
    readonly totals?: { result: string }[];
}

/** A command also prints its result if it exits with 3 because of it. */
async function command(...args: string[]): Promise<Reply> {
    const program = `${String(process.env.LEASE_TEST_PROGRAMS)}/reward-ledger`;
    try {
        return JSON.parse((await promisify(execFile)(program, [...args, "--json", "--store", url])).stdout) as Reply;
    } catch (error) {
        const { code, stdout } = error as { code: number; stdout: string };
        assert(code === 3 && /"owed"|"voided"/.test(stdout), `${String(error)} ${stdout}`);
        return JSON.parse(stdout) as Reply;
    }
}

async function post(address: string, body: object): Promise<Reply> {
    const headers = { "content-type": "application/json" };
    const response = await fetch(address, { method: "POST", headers, body: JSON.stringify(body) });
    const text = await response.text();
    assert(response.ok, text);
    return { outcome: response.status === 201 ? "applied" : "replayed", ...(JSON.parse(text) as Reply) };
}

async function sql(call: string, ...values: unknown[]): Promise<Reply> {
    return (await pool.query<Reply>(`SELECT * FROM ledger.${call}`, values)).rows[0];
}

function claimUnder({ name, token }: Fence, { id, job, serviceUrl }: Message): Promise<Reply> {
    const { action, via, player, event, gold, sourceKey } = job;
    if (action === "spend")
        return sql("ledger_spend($1, $2, $3, $4, $5, $6)", player, event, { gold }, { sword: 1 }, name, token);
    if (via === "sql")
        return sql("ledger_grant($1, $2, $3, $4, $5, false, $6)", player, event, { gold }, name, token, sourceKey);
    if (via === "http") {
        const claim = { player_id: player, reward_event_id: event, item: "gold", amount: String(gold) };
        const source = sourceKey ? { source_key: sourceKey, source_once: true } : {};
        return post(`${serviceUrl}/v1/claims`, {
            resource: name,
            fence_token: String(token),
            attempt_id: `try-${id}`,
            ...claim,
            ...source,
        });
    }
    const common = [`--resource=${name}`, `--fence-token=${token}`, `--event=${event}`, "--item=gold"];
    if (via === "payout") {
        const file = `${mkdtempSync("payout-")}/sheet.csv`;
        writeFileSync(file, `player_id,amount\n${player},${gold}\n`);
        return command("payout", file, `--expect-total=${gold}`, "--new-item=gold", "--max-new-players=1", ...common);
    }
    const source = sourceKey ? [`--source-key=${sourceKey}`, "--source-once"] : [];
    return command("claim", `--player=${player}`, `--amount=${gold}`, `--attempt=try-${id}`, ...common, ...source);
}

function voidWithoutClient({ job: { via, player, event, sourceKey }, serviceUrl }: Message): Promise<Reply> {
    if (via === "sql" && sourceKey) return sql("ledger_void_source_key($1, $2)", sourceKey, reason);
    if (via === "sql") return sql("ledger_void_event($1, $2, $3)", player, event, reason);
    const path = sourceKey ? "voids" : `claims/${player}/${event}/void`;
    if (via === "http") return post(`${serviceUrl}/v1/${path}`, { source_key: sourceKey, reason });
    const subject = sourceKey ? ["--source-key", sourceKey] : [player, event];
    return command("void", "--before-grant", `--reason=${reason}`, ...subject);
}

function call(on: Pick<Ledger, "grant" | "spend" | "voidEvent" | "voidSource">, job: Job): Promise<Reply> {
    const { action, player, event, gold, sourceKey } = job;
    if (action === "grant") return on.grant({ player, event, items: { gold }, ...(sourceKey ? { sourceKey } : {}) });
    if (action === "spend") return on.spend({ player, event, cost: { gold }, items: { sword: 1 } });
    return sourceKey ? on.voidSource({ sourceKey, reason }) : on.voidEvent({ player, event, reason });
}

async function inOwnTransaction(job: Job, end: "COMMIT" | "ROLLBACK"): Promise<Reply> {
    const connection = await pool.connect();
    try {
        await connection.on("error", () => undefined).query("BEGIN");
        const reply = await call(await ledger.join(connection), job);
        assert.equal((await connection.query(end)).command, end);
        return reply;
    } finally {
        connection.release(true);
    }
}

/** Queues the job behind the call of another request, whose transaction awaits that call and later fails. */
async function behindRollback(job: Job): Promise<Reply> {
    let enqueue!: () => void;
    const enqueued = new Promise<void>((resolve) => (enqueue = resolve));
    const reply = enqueued.then(() => queue.add(() => call(queueLedger, job)));
    const otherRequest = ledger.withoutLease(async () => {
        const own = queue.add(() => ledger.get({ player: job.player, event: job.event }));
        enqueue();
        await own;
        await sleep(100);
        throw new Error("undo");
    });
    await Promise.allSettled([reply, otherRequest.finally(enqueue)]);
    return reply;
}

async function run(message: Message): Promise<Reply> {
    const { job } = message;
    if (job.via === "client") return call(ledger, job);
    if (job.via === "queue") return behindRollback(job);
    if (job.via === "join") {
        await inOwnTransaction(job, "ROLLBACK");
        return inOwnTransaction(job, "COMMIT");
    }
    if (job.via === "transaction") {
        return ledger.playerTransaction(job.player, async (tx) => {
            const reply = await call(tx, job);
            if (message.pauses) process.kill(process.pid, "SIGSTOP");
            return reply;
        });
    }
    if (job.action === "void") return voidWithoutClient(message);
    return client.withLease(ledger.playerLease(job.player), LEASE, (lease) => claimUnder(lease, message));
}

function outcomeOf({ action }: Job, { outcome, delivery, owed, totals }: Reply): Result["outcome"] {
    if (action !== "void") return (totals?.[0].result ?? outcome) as Result["outcome"];
    if (owed || delivery === "dead_letter") return "owed";
    return outcome === "reversed" || delivery === "wallet" ? "taken" : "ungranted";
}

function print(result: object): void {
    console.log(JSON.stringify(result));
}

for await (const line of createInterface(process.stdin)) {
    const message = JSON.parse(line) as Message;
    const { id, job } = message;
    run(message).then(
        (reply) => print({ id, outcome: outcomeOf(job, reply), balances: reply.balances }),
        (error: unknown) => print({ id, outcome: "error", error: String(error) }),
    );
}
process.exit();
