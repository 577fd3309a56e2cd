// Connections to the servers that `with-servers` has started.

import assert from "node:assert/strict";

import { Redis } from "ioredis";
import pg from "pg";

const HOST = "127.0.0.1";

export interface SqlServer {
    readonly port: number;
    /** The ancestor of all of the server's processes. */
    readonly pid: number;
    readonly version: string;
}

export function variable(name: string): string {
    return process.env[name] ?? assert.fail(`${name} is not set; use benches/whole-job/run or scripts/test takeovers`);
}

export function databaseUrl(port: number, database = "postgres", role = "postgres"): string {
    return `postgres://${role}@${HOST}:${port}/${database}`;
}

/** Runs `sql` in a new session. */
export async function query<Row extends pg.QueryResultRow>(url: string, sql: string): Promise<Row[]> {
    const client = new pg.Client(url);
    await client.connect();
    try {
        return (await client.query<Row>(sql)).rows;
    } finally {
        await client.end();
    }
}

/** Creates the unprivileged role `worker`. */
export async function preparePostgres(): Promise<SqlServer> {
    const pid = Number(variable("LEASE_TEST_POSTGRES_PID"));
    const port = Number(variable("PGPORT"));
    await query(databaseUrl(port), "CREATE ROLE worker LOGIN");
    const settings = await query<{ server_version: string }>(databaseUrl(port), "SHOW server_version");
    return { port, pid, version: `PostgreSQL ${settings.at(0)?.server_version ?? assert.fail()}` };
}

/** The client never reconnects, so its commands report a lost connection. */
export function connectRedis(): Redis {
    const port = Number(variable("LEASE_TEST_REDIS_PORT"));
    return new Redis({ host: HOST, port, retryStrategy: () => null }).on("error", () => undefined);
}
