import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { after, type TestContext } from "node:test";

import {
    type ConnectionConfig,
    FenceClient,
    type Lease,
    Ledger,
    type LedgerConnection,
    type LedgerOptions,
    type LedgerTransaction,
} from "fence-client";
import pg from "pg";

const { DATABASE_URL, FENCE_SERVERS } = process.env;
assert(DATABASE_URL && FENCE_SERVERS, "start these tests with tests/node-ledger/launch");

export const url = DATABASE_URL;
export const servers = FENCE_SERVERS;
/** A stall of the host and the election after it can outlast the default timeout. */
export const PATIENT = { operationTimeoutMs: 60_000 };
export const client = await FenceClient.connect(servers, PATIENT);
/** The application's own pool. */
export const pool = new pg.Pool({ connectionString: url });
export const ledger = new Ledger(client, url);
after(async () => {
    await ledger.close();
    await Promise.all([client.close(), pool.end()]);
});

/** Runs a function as another request would, outside the caller's transaction. */
export const outside = AsyncLocalStorage.snapshot();

let ids = 0;

/** A new id for a player, an order or a lease. */
export function newId(): string {
    return `id-${process.pid}-${++ids}`;
}

/** A ledger that is closed after the test. */
export function open<Db = LedgerConnection>(
    t: TestContext,
    database: string | ConnectionConfig,
    options: LedgerOptions<Db> = {},
    leases: FenceClient | null = client,
): Ledger<Db> {
    const opened = new Ledger(leases, database, options);
    t.after(() => opened.close());
    return opened;
}

/** A client, and the warnings that it has received. */
export function watchedClient(t: TestContext): [FenceClient, string[]] {
    const warnings: string[] = [];
    const watched = FenceClient.create(servers, { ...PATIENT, onWarning: ({ message }) => warnings.push(message) });
    t.after(() => watched.close());
    return [watched, warnings];
}

/** The application's own transaction. Like Prisma and Drizzle, it ignores what COMMIT replies. */
export async function inTransaction<T>(on: pg.Pool, work: (db: pg.PoolClient) => Promise<T>): Promise<T> {
    const db = await on.connect();
    try {
        await db.query("BEGIN");
        const result = await work(db);
        await db.query("COMMIT");
        return result;
    } catch (error) {
        await db.query("ROLLBACK");
        throw error;
    } finally {
        db.release();
    }
}

/** A schema name that needs quoting. */
export const ODD_SCHEMA = `A "b" $1 $client$ 'c`;

/** The application's write. It is not idempotent, so a repetition shows. */
export function credit(tx: LedgerTransaction, subject: string): Promise<number> {
    return tx.update("INSERT INTO credit (subject) VALUES ($1)", [subject]);
}

export async function creditsOf(subject: string, on = pool): Promise<number> {
    return (await on.query("SELECT FROM credit WHERE subject = $1", [subject])).rows.length;
}

/** Ends the lease, and has its next holder take over. */
export async function supersede(lease: Lease): Promise<void> {
    await lease.release();
    await outside(() => ledger.transaction(lease.name, () => undefined));
}

/** Like `supersede`, with a blocked event loop. As after a pause, the driver has not yet seen its session end. */
export async function supersedeUnnoticed(lease: Lease): Promise<void> {
    await lease.release();
    execFileSync("psql", [url, "-c", `SELECT ledger.ledger_take_over('${lease.name}', ${lease.token + 1})`]);
}

export function withPort(href: string, port: number): string {
    const changed = new URL(href);
    changed.port = String(port);
    return changed.href;
}

/** Returns the URL of a relay to the database, which closes a connection at each reply that `drops` selects. */
export function relay(t: TestContext, target: string, drops: (reply: Buffer) => boolean): Promise<string> {
    return startRelay(t, target, (front, back) => {
        front.pipe(back);
        back.on("data", (reply) => (drops(reply) ? back.destroy() : front.write(reply)));
    });
}

/**
 * Returns the URL of a relay that answers the first COMMIT as a terminated session does. PostgreSQL sends that error
 * even after a commit, if the signal arrives during the flush and `log_min_duration_statement` logs the statement.
 */
export function terminatingRelay(t: TestContext, when: "before" | "after"): Promise<string> {
    const fatal = Buffer.from("E\0\0\0\0SFATAL\0VFATAL\0C57P01\0Mterminating connection\0\0");
    fatal.writeInt32BE(fatal.length - 1, 1);
    let isDone = false;
    return startRelay(t, url, (front, back) => {
        const [watched, other] = when === "before" ? [front, back] : [back, front];
        other.pipe(watched);
        watched.on("data", (data) => {
            const terminates = !isDone && /commit( and chain)?\0/i.test(data.toString());
            isDone ||= terminates;
            if (terminates) front.end(fatal);
            else if (!front.writableEnded) other.write(data);
        });
    });
}

type Forward = (front: Socket, back: Socket) => void;

export async function startRelay(t: TestContext, target: string, forward: Forward): Promise<string> {
    return withPort(target, await relayTo(t, Number(new URL(target).port), forward));
}

/** Returns the port of a relay, in which `forward` moves the data of each connection. */
export async function relayTo(t: TestContext, port: number | (() => number), forward: Forward): Promise<number> {
    const server = createServer({ noDelay: true }, (front) => {
        const back = connect({ host: "127.0.0.1", port: typeof port === "number" ? port : port(), noDelay: true });
        forward(front, back);
        back.on("error", () => undefined).on("close", () => front.destroy());
        front.on("error", () => undefined).on("close", () => back.destroy());
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close());
    return (server.address() as AddressInfo).port;
}
