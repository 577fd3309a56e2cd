// Decides how each connection verifies its server. pg's rules apply, except where they would refuse or weaken a URL that works
// in psql and reward-ledger.

import { isLoopback } from "../../transport/dialer.js";
import type { Config } from "./config.js";
import type { Client, Pg } from "./pg.js";

const FAILURE = "cannot create a ledger";
const QUERY = /(?<=\?)[^#]*/;

/** Edits the text, because pg accepts URLs that `URL` refuses or would encode differently. */
function withParameters(url: string, changes: Record<string, string | null>): string {
    const isKept = (pair: string): boolean => !Object.keys(changes).some((key) => new URLSearchParams(pair).has(key));
    const added = Object.entries(changes).flatMap(([key, value]) => (value === null ? [] : `${key}=${value}`));
    return url.replace(QUERY, (query) => [...query.split("&").filter(isKept), ...added].join("&"));
}

/** Returns the URL for pg, and whether the server's certificate must have the host's name. */
function translate(url: string): [url: string, checksName: boolean] {
    const { sslmode, sslrootcert } = Object.fromEntries(new URLSearchParams(QUERY.exec(url)?.[0]));
    if (sslrootcert === "system") {
        // Anyone can get a certificate from a public CA, so only the name identifies the server.
        if (sslmode && sslmode !== "verify-full") {
            throw new TypeError(`${FAILURE}: sslmode must be verify-full with sslrootcert=system`);
        }
        return [withParameters(url, { sslmode: "verify-full", sslrootcert: null }), true];
    }
    // pg would warn that it treats this mode as verify-full.
    if (sslmode === "verify-ca" && sslrootcert) return [withParameters(url, { sslmode: "verify-full" }), false];
    return [url, true];
}

/** Whether nothing says how to connect to a remote server. */
function needsDefault({ host, ssl }: Client, config: Config): boolean {
    const isStated = Boolean(ssl) || config.ssl === false || process.env.PGSSLMODE === "disable";
    const isLocal = host.startsWith("/") || host.toLowerCase() === "localhost" || isLoopback(host);
    return !isStated && !isLocal;
}

/** An unconnected client. Each reads the URL's certificate files, so a renewal needs no restart. */
export function newClient(pg: Pg, original: Config): Client {
    const [connectionString, checksName] = translate(original.connectionString ?? "");
    const config = { ...original, connectionString };
    // This client only resolves the settings, so it gets no stream.
    const resolver = new pg.Client({ ...config, stream: undefined });
    // pg-native hides the warning that a commit has not reached the standby.
    if (!("connection" in resolver)) {
        throw new TypeError(`${FAILURE}: it does not support pg-native; unset NODE_PG_FORCE_NATIVE`);
    }
    // A URL's `sslmode=disable` overrides the `ssl` that is added here.
    const client = new pg.Client(needsDefault(resolver, config) ? { ...config, ssl: true } : config);

    // The URL would also override these options. Without `host`, pg 8.16 verifies an IP address as `localhost`.
    const { connection, host } = client;
    if (!connection.ssl) return client;
    // pg makes `key` non-enumerable, to keep it out of logs.
    const options = Object.getOwnPropertyDescriptors(typeof connection.ssl === "object" ? connection.ssl : {});
    const added = checksName ? { host } : { host, checkServerIdentity: () => undefined };
    connection.ssl = Object.defineProperties(added, options);
    return client;
}
