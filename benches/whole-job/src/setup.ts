import type { FenceClient } from "fence-client";
import type { Redis } from "ioredis";

import type { SqlServer } from "./servers.js";

/** The servers and options that all rows share. */
export interface Setup {
    readonly postgres: SqlServer;
    readonly leases: FenceClient;
    readonly leasePids: readonly number[];
    readonly redis: readonly Redis[];
    readonly redisPids: readonly number[];
    readonly rounds: number;
    readonly seconds: number;
    readonly players: number;
    /** A directory in which an earlier release of the client is installed. */
    readonly release: string | undefined;
}
