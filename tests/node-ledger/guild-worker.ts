// Grants to a range of players at once, and prints the number of failures.
//
// Arguments: the store's address, the database's URL, the first player and the number of players.

import { FenceClient, Ledger } from "fence-client";
import pg from "pg";

const [store, url, first, count] = process.argv.slice(2);
const client = await FenceClient.connect(store);
const pool = new pg.Pool({ connectionString: url });
const ledger = new Ledger(client, pool);
const players = Array.from({ length: Number(count) }, (_, n) => `member-${Number(first) + n}`);
const results = await Promise.allSettled(
    players.map((player) => ledger.grant({ player, event: "raid-1", items: { gold: 1 } })),
);
console.log(results.filter(({ status }) => status === "rejected").length);
await client.close();
await pool.end();
