// Drives this client with the line protocol of tests/clients/scenarios.py.

import { createInterface } from "node:readline";

import { FenceClient, type LeaseHandle, LeaseHeldError, LeaseLostError, type LeaseOptions } from "../src/index.js";

const leases = new Map<string, LeaseHandle>();
/** For each scoped call, the function that lets its work return. */
const finishers = new Map<string, () => void>();

async function scopedCall(client: FenceClient, id: string, [names = "", mode, ttlMs, waitMs]: string[]): Promise<void> {
    const options: LeaseOptions = { ttlMs: Number(ttlMs), waitMs: Number(waitMs) };
    if (mode === "shared") options.shared = true;
    else if (mode !== "exclusive") options.limit = Number(mode);
    const finished = new Promise<void>((resolve) => finishers.set(id, resolve));
    await client.withLease(names.split(","), options, (lease) => {
        leases.set(id, lease);
        console.log(`entered ${id} ${String(lease.fences[0]?.token)}`);
        return finished;
    });
}

async function burst(client: FenceClient, [name = "", calls, callers, ttlMs, waitMs]: string[]): Promise<void> {
    const options: LeaseOptions = { ttlMs: Number(ttlMs), waitMs: Number(waitMs) };
    const failures: unknown[] = [];
    let next = 0;
    const caller = async (): Promise<void> => {
        while (next < Number(calls)) {
            const call = client.withLease(name.replace("#", String(next++)), options, () => undefined);
            await call.catch((error: unknown) => failures.push(error));
        }
    };
    await Promise.all(Array.from({ length: Number(callers) }, caller));
    if (failures.length > 0) throw failures[0];
}

function inBackground(id: string, call: Promise<void>): string {
    const failure = (error: unknown): string => {
        if (error instanceof LeaseHeldError) return "held";
        return error instanceof LeaseLostError ? "lost" : `error ${String(error)}`;
    };
    void call.then(() => "ok", failure).then((outcome) => console.log(`ended ${id} ${outcome}`));
    return "started";
}

async function execute(client: FenceClient, line: string): Promise<string> {
    const [command, name = "", ...args] = line.split(" ");
    if (command === "start") return inBackground(name, scopedCall(client, name, args));
    if (command === "burst") return inBackground(name, burst(client, args));
    if (command === "close") return inBackground(name, client.close());
    if (command === "finish" && finishers.has(name)) {
        finishers.get(name)?.();
        return "ok";
    }
    if (command === "acquire") {
        const [ttlMs, waitMs] = args;
        const lease = await client.tryAcquire(name, { ttlMs: Number(ttlMs), waitMs: Number(waitMs) });
        if (!lease) return "held";
        leases.set(name, lease);
        lease.signal.addEventListener("abort", () => console.log(`lost ${name} ${String(lease.signal.reason)}`));
        return `granted ${lease.token}`;
    }
    const lease = leases.get(name);
    if (lease && command === "check") return lease.isValid ? "valid" : "invalid";
    if (!lease || command !== "release") throw new Error(`unknown command or lease: ${line}`);
    leases.delete(name);
    try {
        await lease.release();
        return "released";
    } catch (error) {
        if (error instanceof LeaseLostError) return "gone";
        throw error;
    }
}

async function main(addresses: string, clusterId: string | undefined): Promise<void> {
    const { DRIVER_CLOSE_TIMEOUT_MS, DRIVER_TIMEOUT_MS, DRIVER_LAZY } = process.env;
    const options = {
        clusterId,
        closeTimeoutMs: DRIVER_CLOSE_TIMEOUT_MS ? Number(DRIVER_CLOSE_TIMEOUT_MS) : undefined,
        operationTimeoutMs: DRIVER_TIMEOUT_MS ? Number(DRIVER_TIMEOUT_MS) : undefined,
    };
    await using client =
        DRIVER_LAZY === "1" ? FenceClient.create(addresses, options) : await FenceClient.connect(addresses, options);
    console.log("ready");
    for await (const line of createInterface({ input: process.stdin })) {
        console.log(await execute(client, line).catch((error: unknown) => `error ${String(error)}`));
    }
}

void main(process.argv[2] ?? "", process.argv[3]);
