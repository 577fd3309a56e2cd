import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { chmodSync, existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { freePort } from "./fixture.js";
import { until } from "./game.js";

export const PGBOUNCER = "/usr/sbin/pgbouncer";

/** Starts PgBouncer in transaction mode. Clients take turns on its server connections, so named statements would fail. */
export async function behindPgBouncer(t: TestContext, url: string): Promise<string> {
    const cwd = mkdtempSync(join(tmpdir(), "pgbouncer-"));
    chmodSync(cwd, 0o777);
    const pooled = new URL(url);
    pooled.port = String(await freePort());
    const settings = [
        "[databases]",
        `* = host=127.0.0.1 port=${new URL(url).port} user=${pooled.username}`,
        "[pgbouncer]",
        "listen_addr = 127.0.0.1",
        `listen_port = ${pooled.port}`,
        "unix_socket_dir =",
        "pidfile = pid",
        "auth_type = any",
        "pool_mode = transaction",
        // Prisma 8 sends this parameter, and cannot connect to an older PgBouncer otherwise.
        "ignore_startup_parameters = options",
        "default_pool_size = 3",
    ];
    writeFileSync(join(cwd, "pgbouncer.ini"), settings.join("\n"));
    const user = process.getuid?.() === 0 ? ["-u", "postgres"] : [];
    const server = spawn(PGBOUNCER, [...user, "pgbouncer.ini"], { cwd, stdio: "ignore" });
    t.after(() => {
        server.kill("SIGKILL");
        rmSync(cwd, { recursive: true });
    });
    await until(() => {
        assert.equal(server.exitCode, null, "PgBouncer has exited");
        return existsSync(join(cwd, "pid"));
    });
    return pooled.href;
}
