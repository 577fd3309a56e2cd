import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import getPort from "get-port";

import { answers, type SqlServer } from "./postgres.js";
import { createHome, HOST, startServer } from "./process.js";

/** Starts `program`, which is PgBouncer 1.21 or later, in transaction mode. */
export async function startPgBouncer(program: string, postgres: SqlServer): Promise<SqlServer> {
    const home = createHome("postgres");
    const port = await getPort({ host: HOST });
    const settings = [
        "[databases]",
        `* = host=${HOST} port=${postgres.port}`,
        "[pgbouncer]",
        `listen_addr = ${HOST}`,
        `listen_port = ${port}`,
        "unix_socket_dir =",
        "auth_type = trust",
        "auth_file = users",
        "admin_users = postgres",
        "pool_mode = transaction",
        "max_prepared_statements = 200",
    ];
    writeFileSync(join(home.cwd, "pgbouncer.ini"), settings.join("\n"));
    writeFileSync(join(home.cwd, "users"), '"postgres" ""\n"worker" ""\n');
    // The program may be in root's cache, which the server's user cannot read.
    copyFileSync(program, join(home.cwd, "pgbouncer"));
    const server = await startServer(home, ["./pgbouncer", "pgbouncer.ini"], "KILL", () => answers(port));
    return { ...server, port };
}
