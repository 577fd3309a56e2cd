// Pays the README's grant on a database that may have no ledger yet, and prints the outcome. tests/schema/entry-points.sh runs it
// beside the packed client.
//
// Usage: entry-point.mjs SERVERS DATABASE_URL WALLET_SQL_FILE
import { readFile } from "node:fs/promises";
import process from "node:process";
import { FenceClient, Ledger } from "fence-client";

const [servers, url, walletFile] = process.argv.slice(2);
const client = await FenceClient.connect(servers);
const ledger = new Ledger(client, url);

await ledger.installSchema();
// The ledger of an early release is in the schema public.
const wallet = (await readFile(walletFile, "utf8")).replaceAll("ledger.", `${await ledger.schema()}.`);
await ledger.withoutLease((tx) => tx.db.query(wallet));

const { outcome } = await ledger.grant({ player: 42, event: "s34:rank-3", items: { gold: 500 } });
process.stdout.write(`${outcome}\n`);

await client.close();
await ledger.close();
