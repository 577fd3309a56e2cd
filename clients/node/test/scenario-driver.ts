// Drives this client with the line protocol of tests/clients/scenarios.py.

import { createInterface } from "node:readline";

import { FenceClient, type Lease, LeaseLostError } from "../src/index.js";

const leases = new Map<string, Lease>();

async function execute(client: FenceClient, line: string): Promise<string> {
    const [command, name = "", ttlMs, waitMs] = line.split(" ");
    if (command === "acquire") {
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
    await using client = await FenceClient.connect(addresses, { clusterId });
    console.log("ready");
    for await (const line of createInterface({ input: process.stdin })) {
        console.log(await execute(client, line).catch((error: unknown) => `error ${String(error)}`));
    }
}

void main(process.argv[2] ?? "", process.argv[3]);
