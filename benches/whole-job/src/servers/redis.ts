import getPort from "get-port";
import { Redis } from "ioredis";

import { createHome, HOST, type Server, startServer } from "./process.js";

const SETTINGS = { bind: HOST, appendonly: "yes", appendfsync: "always", save: "", "repl-diskless-sync-delay": 0 };

export interface RedisServer extends Server {
    readonly port: number;
}

/** The client never reconnects, so its commands report a lost connection. */
export function connectRedis(port: number): Redis {
    return new Redis({ host: HOST, port, retryStrategy: () => null }).on("error", () => undefined);
}

async function isReady(port: number): Promise<boolean> {
    const redis = connectRedis(port);
    try {
        return !/master_link_status:down|aof_rewrite_(in_progress|scheduled):1/.test(await redis.info());
    } finally {
        redis.disconnect();
    }
}

/** Starts a server that syncs every write, as a replica if `primary` is given. */
export async function startRedis(primary?: RedisServer): Promise<RedisServer> {
    const port = await getPort({ host: HOST });
    const options = Object.entries({ ...SETTINGS, port }).flatMap(([name, value]) => [`--${name}`, String(value)]);
    if (primary) options.push("--replicaof", HOST, String(primary.port));
    const server = await startServer(createHome(), ["redis-server", ...options], "KILL", () => isReady(port));
    return { ...server, port };
}
