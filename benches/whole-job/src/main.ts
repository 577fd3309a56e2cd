// The benchmark's entry point. ../run starts it with three lease-store nodes.

import assert from "node:assert/strict";

import { FenceClient } from "fence-client";

import { parseOptions } from "./options.js";
import { postgresVersion, startPostgres } from "./servers/postgres.js";
import { connectRedis, startRedis } from "./servers/redis.js";
import type { Setup } from "./setup.js";

const REGRESSION_EXIT_CODE = 3;

const { rows, rounds, seconds, players, release, redisConnections } = parseOptions();
const { LEASE_NODES, LEASE_SENTINELS } = process.env;
assert(LEASE_NODES && LEASE_SENTINELS, "start the benchmark with benches/whole-job/run");
console.log(`${postgresVersion()}\nNode.js ${process.version}`);

await using postgres = await startPostgres();
await using primary = await startRedis();
await using firstReplica = await startRedis(primary);
await using secondReplica = await startRedis(primary);
await using leases = await FenceClient.connect(LEASE_SENTINELS);
const setup: Setup = {
    postgres,
    leases,
    leasePids: LEASE_NODES.split("\n").map((node) => Number(node.split(" ")[2])),
    redis: Array.from({ length: redisConnections }, () => connectRedis(primary.port)),
    redisPids: [primary.pid, firstReplica.pid, secondReplica.pid],
    rounds,
    seconds,
    players,
    release,
};

for (const { name, min = 0, max = Infinity, measure } of rows) {
    console.log(`\n${name}`);
    const ratio = await measure(setup);
    if (ratio >= min && ratio <= max) continue;
    console.log(`REGRESSION: ${name} is ${ratio > max ? `above ${max}` : `below ${min}`}`);
    process.exitCode = REGRESSION_EXIT_CODE;
}
