// Runs the jobs that mixed.test.ts sends, each through its entry point, and replies with the error if there is one.
//
// Arguments: the store's address, the database's URL, and `fail` or `grant-unfenced`.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";

import { type Fence, FenceClient, Ledger, type LedgerOptions } from "fence-client";
import pg from "pg";

import type { Job } from "./mixed-plan.js";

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
const pool = new pg.Pool({ connectionString: url });
const ledger = new Ledger(client, pool, {
    ...LEASE,
    whenStoreUnavailable: choice as LedgerOptions["whenStoreUnavailable"],
});

function command(...args: string[]): Promise<unknown> {
    return promisify(execFile)(`${String(process.env.LEASE_TEST_PROGRAMS)}/reward-ledger`, [...args, "--store", url]);
}

async function post(address: string, body: object): Promise<void> {
    const headers = { "content-type": "application/json" };
    const response = await fetch(address, { method: "POST", headers, body: JSON.stringify(body) });
    assert(response.ok, await response.text());
}

function grantUnder({ name, token }: Fence, { id, job, serviceUrl }: Message): Promise<unknown> {
    const { via, player, event, gold, sourceKey } = job;
    if (via === "sql") {
        const values = [player, event, { gold }, name, token, sourceKey];
        return pool.query("SELECT ledger.ledger_grant($1, $2, $3, $4, $5, source_key => $6)", values);
    }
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
        return command("payout", file, ...common);
    }
    const source = sourceKey ? [`--source-key=${sourceKey}`, "--source-once"] : [];
    return command("claim", `--player=${player}`, `--amount=${gold}`, `--attempt=try-${id}`, ...common, ...source);
}

function grant(message: Message): Promise<unknown> {
    const { via, player, event, gold, sourceKey } = message.job;
    const reward = { player, event, items: { gold }, ...(sourceKey ? { sourceKey } : {}) };
    const name = ledger.playerLease(player);
    if (via === "client") return ledger.grant(reward);
    if (via !== "transaction") return client.withLease(name, LEASE, (lease) => grantUnder(lease, message));
    return ledger.transaction(name, async (tx) => {
        await tx.grant(reward);
        if (message.pauses) process.kill(process.pid, "SIGSTOP");
    });
}

function cancel({ job: { via, player, event, sourceKey }, serviceUrl }: Message): Promise<unknown> {
    const [sql, values] = sourceKey
        ? ["SELECT ledger.ledger_void_source_key($1, $2)", [sourceKey, reason]]
        : ["SELECT ledger.ledger_void_event($1, $2, $3)", [player, event, reason]];
    switch (via) {
        case "client":
            return sourceKey ? ledger.voidSource({ sourceKey, reason }) : ledger.voidEvent({ player, event, reason });
        case "transaction":
            return ledger.transaction(ledger.playerLease(player), (tx) => tx.query(sql, values));
        case "sql":
            return pool.query(sql, values);
        case "http":
            return post(`${serviceUrl}/v1/${sourceKey ? "voids" : `claims/${player}/${event}/void`}`, {
                source_key: sourceKey,
                reason,
            });
        case "command":
        case "payout":
            return command(
                "void",
                `--reason=${reason}`,
                ...(sourceKey ? ["--source-key", sourceKey] : [player, event]),
            );
    }
}

process.on("disconnect", () => process.exit());
process.on("message", (message: Message) => {
    const { id, job } = message;
    (job.action === "grant" ? grant : cancel)(message).then(
        () => process.send?.({ id }),
        (error: unknown) =>
            process.send?.({ id, error: `${String(error)} ${(error as { stdout?: string }).stdout ?? ""}` }),
    );
});
