// Installs the ledger in the tests' database, and copies that as the template of their other databases.

import { Ledger } from "fence-client";
import pg from "pg";

const url = new URL(String(process.env.DATABASE_URL));
const ledger = new Ledger(null, url.href);
await ledger.installSchema();
await ledger.useOutbox();
await ledger.withoutLease((tx) => tx.query("CREATE TABLE credit (id serial PRIMARY KEY, subject text NOT NULL)"));
await ledger.close();

const name = url.pathname.slice(1);
const server = new pg.Client(new URL("postgres", url).href);
await server.connect();
await server.query(`CREATE DATABASE "${name}-template" TEMPLATE "${name}"`);
await server.end();
