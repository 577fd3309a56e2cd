import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Redis } from "ioredis";

import { type ClientOptions, FenceClient, type LeaseHandle, type LeaseLostError, startStore } from "../src/index.js";

/** Longer than any test, so that nothing passes because a lease expired or a wait ended. */
export const LONG = 600_000;
/** A lease with this TTL is renewed after 2 s, and outlasts a stall of the host at any point. */
export const RENEWED = 6000;
const WAIT_MS = 60_000;

export async function waitUntil(condition: () => unknown): Promise<void> {
    const deadline = performance.now() + WAIT_MS;
    while (!(await condition())) {
        if (performance.now() > deadline) throw new Error(`not within ${WAIT_MS} ms: ${condition.toString()}`);
        await sleep(10);
    }
}

/** Waits for the abort event, without the clock check that reading `signal.aborted` makes. */
export async function lossOf(lease: LeaseHandle): Promise<LeaseLostError> {
    if (!lease.signal.aborted) await once(lease.signal, "abort");
    return lease.signal.reason as LeaseLostError;
}

export function blockEventLoop(ms: number): void {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

export function temporaryDirectory(t: TestContext): string {
    const directory = mkdtempSync(join(tmpdir(), "fence-client-"));
    t.after(() => rmSync(directory, { recursive: true }));
    return directory;
}

/** Forwards to a store, records the requests, and can hold the replies or break the connections. */
export class Relay {
    requests = "";
    #isDown = false;
    onReply: ((reply: string) => void) | undefined;
    #held: (() => void)[] | undefined;
    readonly #sockets = new Set<Socket>();
    readonly #dropped = new WeakSet<Socket>();
    readonly #server;

    constructor(target: string) {
        this.#server = createServer({ noDelay: true }, (client) => {
            client.on("error", () => undefined);
            if (this.#isDown) return void client.destroy();
            this.#sockets.add(client);
            const server = connect({ host: "127.0.0.1", port: Number(target.split(":")[1]), noDelay: true });
            client.on("data", (data) => (this.requests += data.toString())).pipe(server);
            server.on("data", (data) => {
                if (this.#dropped.has(client)) return;
                if (this.#held) this.#held.push(() => client.write(data));
                else client.write(data);
                this.onReply?.(data.toString());
            });
            server.on("error", () => undefined).on("close", () => client.destroy());
            client.on("close", () => {
                this.#sockets.delete(client);
                server.destroy();
            });
        });
    }

    get open(): number {
        return this.#sockets.size;
    }

    async listen(host = "127.0.0.1", port = 0): Promise<string> {
        await once(this.#server.listen(port, host), "listening");
        return `${host}:${(this.#server.address() as AddressInfo).port}`;
    }

    count(command: string): number {
        return this.requests.split(`${command}\r\n`).length - 1;
    }

    holdReplies(): void {
        this.#held = [];
    }

    resume(): void {
        this.#held?.forEach((write) => write());
        this.#held = undefined;
        this.#isDown = false;
    }

    breakConnections(): void {
        for (const socket of this.#sockets) socket.destroy();
    }

    /** Discards all further data of the open connections, as a NAT that has forgotten them does. */
    dropSilently(): void {
        for (const socket of this.#sockets) {
            this.#dropped.add(socket);
            socket.unpipe().resume();
        }
    }

    goDown(): void {
        this.#isDown = true;
        this.breakConnections();
    }

    close(): void {
        this.#server.close();
        this.breakConnections();
    }
}

/** A store, a `client` that reaches it through `relay`, and an `other` that connects directly. */
export async function fixture(t: TestContext, options: ClientOptions = {}, args: string[] = []) {
    const store = await startStore({ args });
    const relay = new Relay(store.address);
    const warnings: Error[] = [];
    const patient = { requestTimeoutMs: WAIT_MS, onWarning: (warning: Error) => warnings.push(warning) };
    const client = await FenceClient.connect(await relay.listen(), { ...patient, ...options });
    const other = await FenceClient.connect(store.address, patient);
    const redis = new Redis(`redis://${store.address}`);
    await redis.ping();
    t.after(async () => {
        relay.resume();
        redis.disconnect();
        await Promise.all([client.close(), other.close()]);
        relay.close();
        await store.stop();
    });

    /** The lease as the store has it. */
    const stored = async (name: string) => {
        const lease = (await redis.call("LEASE.GET", name)) as [string, number, number, number, number, string] | null;
        return lease && { owner: lease[0], token: lease[1], waiters: lease[4], metadata: lease[5] };
    };
    const waiters = (name: string, count: number) => waitUntil(async () => (await stored(name))?.waiters === count);
    const isFree = (name: string) => waitUntil(async () => (await stored(name)) === null);
    return { store, relay, client, other, redis, warnings, stored, waiters, isFree };
}
