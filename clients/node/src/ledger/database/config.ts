// Turns the constructor's URL or configuration into that of a pg pool.

import { range, type } from "../../options.js";
import { callback } from "../arguments.js";
import { ConnectionLimit } from "../connection-limit.js";
import type { ConnectionConfig } from "../types.js";

const FAILURE = "cannot create a ledger";
const UPGRADE =
    `${FAILURE}: it opens its own connections, so pass the database's URL or a pg configuration, ` +
    "not a pool, a client, an ORM or a function. " +
    "If that was a wrapper that used its caller's transaction, make those calls on await ledger.join(transaction), " +
    "or they commit by themselves. If tx.db was an ORM's transaction, set the option begin. " +
    "Without begin, tx.query returns pg's types and column names, not those of Prisma or postgres.js. " +
    "Give your own pg pool an error listener, and remove shareStatements, allowOpenTransactions and reserveConnection";
const URL_START = /^(postgres(ql)?:\/\/|socket:|\/)/i;
/** Prisma and postgres.js take a search path from these. */
const SCHEMA_PARAMETERS = ["schema", "search_path"];
/** They take the size of their pools from these. */
const MAX_PARAMETERS = ["connection_limit", "max"];
const DEFAULT_MAX = 10;

/** pg ignores a misspelled key, and would then connect to its default database. */
const KEYS = [
    ...["connectionString", "host", "port", "user", "password", "database", "options", "stream", "types"],
    ...["ssl", "sslnegotiation", "enableChannelBinding", "scramMaxIterations", "client_encoding"],
    ...["application_name", "fallback_application_name", "keepAlive", "keepAliveInitialDelayMillis"],
    ...["statement_timeout", "lock_timeout", "idle_in_transaction_session_timeout", "connectionTimeoutMillis"],
    ...["max", "min", "maxUses", "maxLifetimeSeconds", "idleTimeoutMillis", "allowExitOnIdle", "onConnect", "log"],
];
const DEFAULTS = { connectionTimeoutMillis: 5000, allowExitOnIdle: true };

export type Config = ConnectionConfig & { readonly max: ConnectionLimit };

/** Jest has its own `Object`, so this does not compare the prototype. */
function isPlain(value: unknown): value is object {
    if (typeof value !== "object" || value === null) return false;
    const prototype = Reflect.getPrototypeOf(value);
    return prototype === null || Reflect.getPrototypeOf(prototype) === null;
}

function parametersOf(url: string): URLSearchParams {
    return new URLSearchParams(/\?[^#]*/.exec(url)?.[0]);
}

function checkUrl(url: unknown): void {
    type("string")(url, `${FAILURE}: the database's URL`);
    if (!URL_START.test(url as string)) {
        throw new TypeError(`${FAILURE}: it needs PostgreSQL, and a URL that starts with postgres://`);
    }
    for (const [key, value] of parametersOf(url as string)) {
        if (!SCHEMA_PARAMETERS.includes(key) || value === "public") continue;
        throw new TypeError(
            `${FAILURE}: pg ignores the URL's parameter ${key}, and could reach another ledger or other tables; ` +
                `replace it with options=-csearch_path=${value}, and name the ledger's schema in the option schema`,
        );
    }
}

function checkKeys(config: object): void {
    const unknown = Object.entries(config).filter(([key]) => !KEYS.includes(key));
    if (unknown.some(([key, value]) => key !== "Client" && typeof value === "function")) throw new TypeError(UPGRADE);
    const key = unknown[0]?.[0];
    if (key === undefined) return;
    const remedy = key === "query_timeout" ? "the option callTimeoutMs" : KEYS.join(", ");
    throw new TypeError(`${FAILURE}: the pg configuration cannot have ${key}; use ${remedy}`);
}

function limitOf({ max, connectionString = "" }: ConnectionConfig): ConnectionLimit {
    if (max instanceof ConnectionLimit) return max;
    const parameters = parametersOf(connectionString);
    const key = max === undefined ? MAX_PARAMETERS.find((name) => parameters.has(name)) : undefined;
    // pg also accepts the text of an environment variable.
    const count = Number(key ? parameters.get(key) : String(max ?? DEFAULT_MAX));
    range(1, Infinity)(count, key ? `${FAILURE}: the URL's parameter ${key}` : `${FAILURE}: max`);
    return new ConnectionLimit(count);
}

/** Checks and copies the constructor's argument, and adds the defaults. */
export function configOf(database: unknown): Config {
    if (database === undefined || typeof database === "string") {
        checkUrl(database);
        return configOf({ connectionString: database });
    }
    if (!isPlain(database)) throw new TypeError(UPGRADE);
    checkKeys(database);
    // A pool's `options` have a password that is not enumerable.
    const entries = KEYS.map((key): [string, unknown] => [key, Reflect.get(database, key)]);
    const config: ConnectionConfig = { ...DEFAULTS, ...Object.fromEntries(entries.filter(([, value]) => value !== undefined)) };
    if (config.connectionString !== undefined) checkUrl(config.connectionString);
    if (config.onConnect !== undefined) callback(Reflect.get(config, "onConnect"), `${FAILURE}: onConnect`);
    return { ...config, max: limitOf(config) };
}
