// The benchmark's entry point. ../run starts it with its servers.

import { FenceClient } from "fence-client";

import { parseOptions } from "./options.js";
import { connectRedis, preparePostgres, variable } from "./servers.js";
import type { Setup } from "./setup.js";

const REGRESSION_EXIT_CODE = 3;

const { rows, rounds, seconds, players, release, redisConnections } = parseOptions();
const postgres = await preparePostgres();
console.log(`${postgres.version}\nNode.js ${process.version}`);

await using leases = await FenceClient.connect(variable("LEASE_SENTINELS"));
const setup: Setup = {
    postgres,
    leases,
    leasePids: variable("LEASE_NODES")
        .split("\n")
        .map((node) => Number(node.split(" ")[2])),
    redis: Array.from({ length: redisConnections }, connectRedis),
    redisPids: variable("LEASE_TEST_REDIS_PIDS").split(",").map(Number),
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
for (const connection of setup.redis) connection.disconnect();
