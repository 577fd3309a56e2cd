// Grants to a range of players at once, and prints the first errors.
//
// Arguments: the store's address, the database's URL, the first player and the number of players.

import { FenceClient, Ledger } from "fence-client";

const [store, url, first, count] = process.argv.slice(2);
const client = await FenceClient.connect(store, { operationTimeoutMs: 60_000 });
const ledger = new Ledger(client, url);
const players = Array.from({ length: Number(count) }, (_, n) => `member-${Number(first) + n}`);
const results = await Promise.allSettled(
    players.map((player) => ledger.grant({ player, event: "raid-1", items: { gold: 1 } })),
);
const errors = results.flatMap((result) => (result.status === "rejected" ? [String(result.reason)] : []));
console.log(errors.slice(0, 3).join("; "));
await client.close();
await ledger.close();
