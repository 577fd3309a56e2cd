// What the ledger does before it has a database. tests/node-ledger has the tests on PostgreSQL.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { createServer as createTlsServer } from "node:tls";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";

import { build } from "esbuild";

import * as api from "../src/index.js";
import { configOf } from "../src/ledger/database/config.js";
import { loadPg } from "../src/ledger/database/load-pg.js";
import type { Pg } from "../src/ledger/database/pg.js";
import { newClient } from "../src/ledger/database/tls.js";
import { temporaryDirectory, waitUntil } from "./fixture.js";

const { Ledger } = api;
const pg = loadPg(assert.ifError as () => never) as Pg;
const PACKAGE = join(__dirname, "../..");
const URL = "postgres://game@127.0.0.1:1/game";

/** Returns the URL of a server that only does this with each connection. */
async function serverThat(t: TestContext, onConnection: (socket: Socket) => void): Promise<string> {
    const server = createServer((socket) => onConnection(socket.on("error", () => undefined).resume()));
    t.after(() => server.close());
    await once(server.listen(0, "127.0.0.1"), "listening");
    return `postgres://game@127.0.0.1:${(server.address() as AddressInfo).port}/game`;
}

test("a pool, a client, a wrapper or a function is refused with the upgrade steps", () => {
    const query = (): Promise<[]> => Promise.resolve([]);
    for (const db of [new pg.Pool({}), new pg.Client({}), { query, connect: query }, query, null]) {
        assert.throws(() => new Ledger(null, db as never), {
            name: "TypeError",
            message: /opens its own connections.*wrapper.*ledger\.join.*option begin.*error listener/,
        });
    }
});

test("a mistake in the configuration is refused, without showing the password", () => {
    const cases: [unknown, RegExp][] = [
        [undefined, /URL must be of type string, not undefined/],
        ["", /starts with postgres:\/\//],
        ["mysql://game:secret@127.0.0.1/game", /needs PostgreSQL/],
        [{ url: "postgres://game:secret@127.0.0.1/game" }, /cannot have url; use connectionString/],
        [{ connectionString: URL, query_timeout: 5000 }, /cannot have query_timeout; use the option callTimeoutMs/],
        [{ connectionString: URL, Client: pg.Client }, /cannot have Client/],
        [{ connectionString: URL, max: 0 }, /max must be a whole number of at least 1/],
        [`${URL}?connection_limit=many`, /the URL's parameter connection_limit must be a whole number/],
    ];
    for (const [database, message] of cases) {
        const isExpected = (error: Error): boolean => message.test(error.message) && !error.message.includes("secret");
        assert.throws(() => new Ledger(null, database as never), isExpected, String(message));
    }
    assert.throws(() => new Ledger(null, URL, { insideTransaction: "join" as never }), /must be "refuse" or "alone"/);
});

test("a pool's own options keep their hidden password, and may give max as text", () => {
    const { options } = new pg.Pool({ password: "secret", max: "3" }) as unknown as { options: object };
    const { password, max } = configOf(options);
    assert.deepEqual([password, max.max], ["secret", 3]);
});

test("max comes from the configuration, or else from the URL", () => {
    const connectionString = `${URL}?schema=public&connection_limit=4`;
    const databases = [URL, connectionString, `${URL}?max=5`, { connectionString }, { connectionString, max: 6 }];
    assert.deepEqual(
        databases.map((database) => configOf(database).max.max),
        [10, 4, 5, 4, 6],
    );
    assert.throws(() => new api.ConnectionLimit(0), /max must be a whole number of at least 1/);
});

test("a remote server is verified unless the settings say otherwise, and never less than by pg", (t) => {
    const saved = { ...process.env };
    t.after(() => (process.env = saved));
    const remote = "postgres://db.example/game";
    const unverified = { rejectUnauthorized: false };
    const cases: [database: string | api.ConnectionConfig, environment: object, ssl: unknown][] = [
        [remote, {}, true],
        [{ host: "192.0.2.1" }, {}, true],
        [{ host: "127.example" }, {}, true],
        [{ connectionString: remote, ssl: undefined }, {}, true],
        ["postgres://localhost/game?host=db.example", {}, true],
        [{}, { PGHOST: "db.example" }, true],
        [remote, { PGSSLMODE: "allow" }, true],
        [`${remote}?sslmode=verify-full`, { PGSSLMODE: "disable" }, {}],
        [`${remote}?sslrootcert=system`, { PGSSLMODE: "disable" }, {}],
        [`${remote}?sslmode=disable`, {}, false],
        [`${remote}?sslmode=no-verify`, {}, unverified],
        [{ connectionString: remote, ssl: false }, {}, false],
        [{ connectionString: remote, ssl: { ca: "PEM" } }, {}, { ca: "PEM" }],
        [remote, { PGSSLMODE: "disable" }, false],
        [remote, { PGSSLMODE: "no-verify" }, unverified],
        ["postgres://localhost/game", {}, false],
        ["postgres://127.0.0.2/game", {}, false],
        [{ host: "::1" }, {}, false],
        [{ host: "/run/postgresql" }, {}, false],
        ["postgres://localhost/game?ssl=true", {}, true],
        ["postgres://localhost/game", { PGSSLMODE: "require" }, true],
    ];
    for (const [database, environment, expected] of cases) {
        process.env = { ...environment };
        // A client that is never connected shows what pg would do.
        const { ssl } = newClient(pg, configOf(database));
        assert.deepEqual(ssl, expected, JSON.stringify([database, environment]));
    }
});

test("the public authorities are never trusted without the host's name", (t) => {
    t.mock.method(process, "emitWarning", () => undefined);
    for (const mode of ["verify-ca", "require&uselibpqcompat=true", "no-verify"]) {
        assert.throws(() => new Ledger(null, `${URL}?sslrootcert=system&sslmode=${mode}`), /must be verify-full/);
    }
    const { ssl } = newClient(pg, configOf(`${URL}?sslmode=verify-ca`)).connection;
    assert.deepEqual(ssl, { host: "127.0.0.1" });
});

test("pg 8.16 verifies an address as itself, and presents the client's certificate", async (t) => {
    const oldPg = createRequire(__filename)("pg-8.16") as Pg;
    const directory = temporaryDirectory(t);
    const [keyFile, certFile] = [join(directory, "key.pem"), join(directory, "cert.pem")];
    const request = ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=db"];
    for (const [name, message] of [
        ["IP:127.0.0.1", /Connection terminated/],
        ["DNS:localhost", /does not match certificate's altnames/],
    ] as const) {
        const output = ["-addext", `subjectAltName=${name}`, "-keyout", keyFile, "-out", certFile];
        await promisify(execFile)("openssl", [...request, ...output]);
        const [key, cert] = [keyFile, certFile].map((file) => readFileSync(file));
        let logins = 0;
        const server = createTlsServer({ key, cert, ca: cert, requestCert: true }, (secure) => {
            secure.on("error", () => undefined).once("data", () => secure.end(() => logins++));
        });
        const url = await serverThat(t, (socket) =>
            socket.once("data", () => socket.write("S", () => server.emit("connection", socket))),
        );
        const files = `sslrootcert=${certFile}&sslcert=${certFile}&sslkey=${keyFile}`;
        const client = newClient(oldPg, configOf(`${url}?sslmode=verify-full&${files}`));
        await assert.rejects((client as unknown as { connect(): Promise<void> }).connect(), message);
        await waitUntil(() => logins === (name.startsWith("IP") ? 1 : 0));
    }
});

test("a server without TLS is refused with the remedy", async (t) => {
    const url = await serverThat(t, (socket) => socket.once("data", () => socket.write("N")));
    await assert.rejects(new Ledger(null, `${url}?sslmode=verify-full`).balances(1), {
        name: "LedgerError",
        retryable: false,
        message: /cannot verify the database server: .*sslrootcert.*sslmode=disable/,
    });
});

test("a refused connection is retryable", async () => {
    await assert.rejects(new Ledger(null, URL).balances(1), { code: "ECONNREFUSED", retryable: true });
});

test("a login that gets no reply ends with a retryable error, and closes its connection", async (t) => {
    const sockets: Socket[] = [];
    const connectionString = await serverThat(t, (socket) => sockets.push(socket));
    const reward = { player: 1, event: "quest-1", items: { gold: 5 } };
    const slowCall = new Ledger(null, { connectionString, connectionTimeoutMillis: 300 });
    await assert.rejects(slowCall.grant(reward), { retryable: true, message: /connection timeout/ });
    const slowLogin = new Ledger(null, { connectionString, connectionTimeoutMillis: 5000 }, { callTimeoutMs: 10 });
    await assert.rejects(slowLogin.grant(reward), { name: "OutcomeUnknownError", message: /callTimeoutMs \(10 ms\)/ });
    await waitUntil(() => sockets.length === 2 && sockets.every((socket) => socket.closed));
});

test("close waits for the calls in progress, and refuses later ones", async (t) => {
    const sockets: Socket[] = [];
    const ledger = new Ledger(null, await serverThat(t, (socket) => sockets.push(socket)));
    const events: string[] = [];
    const call = ledger.balances(1).catch(() => events.push("call"));
    const closing = ledger.close().then(() => events.push("closed"));
    await assert.rejects(ledger.balances(1), api.ClientClosedError);
    await assert.rejects(ledger.confirm("1:2"), api.OutcomeUnknownError);
    await waitUntil(() => sockets.length > 0);
    assert.deepEqual(events, []);
    sockets[0]?.destroy();
    await Promise.all([call, closing, ledger.close()]);
    assert.deepEqual(events, ["call", "closed"]);
});

test("another copy of the package recognizes exactly the same errors", async () => {
    const copy = (await import(pathToFileURL(join(__dirname, "../src/bundle.mjs")).href)) as typeof api;
    const names = Object.keys(api).filter((name) => name.endsWith("Error")) as "FenceError"[];
    assert.notEqual(copy.FenceError, api.FenceError);
    assert.ok(names.length > 15);
    for (const thrown of names) {
        const error = new api[thrown]("problem");
        for (const tested of names) {
            const expected = Object.prototype.isPrototypeOf.call(api[tested].prototype, error);
            const found = [error instanceof api[tested], error instanceof copy[tested]];
            assert.deepEqual(found, [expected, expected], `${thrown} instanceof ${tested}`);
        }
    }

    class ShopError extends api.LedgerError {}
    assert.ok(new ShopError("problem") instanceof copy.LedgerError);
    for (const other of [new api.LedgerError("problem"), new Error("problem"), null, "problem"]) {
        assert.equal(other instanceof ShopError, false);
    }
});

test("without pg, the package loads and bundles, and only the ledger asks for it", async (t) => {
    const project = temporaryDirectory(t);
    const installed = join(project, "node_modules/fence-client");
    mkdirSync(installed, { recursive: true });
    for (const path of ["package.json", "dist/src"]) cpSync(join(PACKAGE, path), join(installed, path), { recursive: true });
    symlinkSync(join(PACKAGE, "node_modules/ioredis"), join(project, "node_modules/ioredis"));
    const program = join(project, "main.mjs");
    writeFileSync(
        program,
        `import { FenceClient, Ledger } from "fence-client";
        await FenceClient.create("127.0.0.1:1").close();
        try {
            await new Ledger(null, "${URL}").balances(1);
        } catch (error) {
            console.log(error.message);
        }`,
    );
    const outfile = join(project, "bundled.mjs");
    await build({ entryPoints: [program], outfile, bundle: true, platform: "node", format: "esm", logLevel: "silent" });
    for (const file of [program, outfile]) {
        const { stdout } = await promisify(execFile)(process.execPath, [file], { env: {} });
        assert.equal(stdout, "the ledger needs the package pg; run npm install pg\n");
    }
});
