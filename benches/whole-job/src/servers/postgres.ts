import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, realpathSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";

import getPort from "get-port";
import pg from "pg";

import { createHome, HOST, type Server, startServer } from "./process.js";

const DEBIAN_VERSIONS = "/usr/lib/postgresql";

/** PostgreSQL, or a pooler in front of it. */
export interface SqlServer extends Server {
    readonly port: number;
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

export async function answers(port: number): Promise<boolean> {
    return (await query(databaseUrl(port), "SELECT")).length === 1;
}

/** Finds one of PostgreSQL's programs on the PATH, or else in Debian's newest version. */
function program(name: string): string {
    const versions = existsSync(DEBIAN_VERSIONS) ? readdirSync(DEBIAN_VERSIONS).sort().reverse() : [];
    const directories = [
        ...(process.env.PATH ?? "").split(delimiter),
        ...versions.map((version) => join(DEBIAN_VERSIONS, version, "bin")),
    ];
    const initdb = directories.map((directory) => join(directory, "initdb")).find(existsSync);
    if (!initdb) throw new Error("PostgreSQL's server is not installed; on Debian: apt-get install postgresql");
    return join(dirname(realpathSync(initdb)), name);
}

export function postgresVersion(): string {
    return execFileSync(program("postgres"), ["--version"], { encoding: "utf8" }).trim();
}

/** Starts a server with default settings, and with the unprivileged role `worker`. */
export async function startPostgres(): Promise<SqlServer> {
    const home = createHome("postgres");
    const options = ["--auth=trust", "--encoding=UTF8", "--locale=C", "--username=postgres", "--no-sync"];
    execFileSync(program("initdb"), [...options, "data"], home);
    const port = await getPort({ host: HOST });
    const command = [program("postgres"), "-D", "data", "-h", HOST, "-p", String(port), "-k", ""];
    const server = await startServer(home, command, "QUIT", () => answers(port));
    await query(databaseUrl(port), "CREATE ROLE worker LOGIN");
    return { ...server, port };
}
