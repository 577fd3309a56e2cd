// Which servers the ledger's connections accept. Every host name in these tests leads to a relay on loopback.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { Socket } from "node:net";
import { test, type TestContext } from "node:test";
import { TLSSocket } from "node:tls";

import type { ConnectionConfig } from "fence-client";

import { issue } from "./certificates.js";
import { open, relayTo, url } from "./fixture.js";
import { quest } from "./game.js";

const NAME = "db.invalid";
const SSL_REQUEST = 80_877_103;
const { username, pathname, port: serverPort } = new URL(url);

const { key, cert } = issue(`/CN=${NAME}`, [`subjectAltName=DNS:${NAME}`]);
writeFileSync("db.crt", cert);

/** A server with TLS has a self-signed certificate for `NAME`. Both kinds also accept plain text. */
type Server = "TLS" | "no TLS";
/** How the ledger has logged in. */
type Login = "encrypted" | "plain" | "refused";

async function startServer(t: TestContext, server: Server, onLogin: (login: Login) => void): Promise<number> {
    const port = await relayTo(t, Number(serverPort), (front, back) => {
        const serve = (socket: Socket, login: Login): void => {
            socket.once("data", (data) => {
                if (data.readInt32BE(4) !== SSL_REQUEST) {
                    onLogin(login);
                    back.write(data);
                    socket.pipe(back).pipe(socket);
                } else if (server === "TLS") {
                    socket.write("S");
                    const secure = new TLSSocket(socket, { isServer: true, key, cert });
                    secure.on("error", () => undefined).on("close", () => back.destroy());
                    serve(secure, "encrypted");
                } else {
                    socket.write("N");
                    serve(socket, "plain");
                }
            });
        };
        serve(front, "plain");
    });
    const connect = Reflect.get(Socket.prototype, "connect") as (...call: unknown[]) => Socket;
    t.mock.method(Socket.prototype, "connect", function (this: Socket, ...call: unknown[]) {
        // pg passes a port and a host.
        return connect.apply(this, typeof call[0] === "number" ? [port, "127.0.0.1"] : call);
    });
    return port;
}

const CASES: [host: string, settings: string | ConnectionConfig, Server, Login][] = [
    [NAME, "", "no TLS", "refused"],
    [NAME, "", "TLS", "refused"],
    [NAME, {}, "no TLS", "refused"],
    [NAME, "sslrootcert=db.crt", "TLS", "encrypted"],
    [NAME, { ssl: { ca: cert } }, "TLS", "encrypted"],
    ["other.invalid", "sslrootcert=db.crt", "TLS", "refused"],
    ["other.invalid", "sslmode=verify-ca&sslrootcert=db.crt", "TLS", "encrypted"],
    [NAME, "sslmode=verify-ca", "TLS", "refused"],
    [NAME, "sslrootcert=system", "TLS", "refused"],
    [NAME, "sslmode=disable", "no TLS", "plain"],
    [NAME, { ssl: false }, "no TLS", "plain"],
    [NAME, "sslmode=no-verify", "TLS", "encrypted"],
    [NAME, { ssl: { rejectUnauthorized: false } }, "TLS", "encrypted"],
    ["127.0.0.1", "", "no TLS", "plain"],
    ["localhost", "", "no TLS", "plain"],
    // pg 8 verifies these, although libpq does not.
    [NAME, "sslmode=require", "TLS", "refused"],
    [NAME, "sslmode=prefer", "no TLS", "refused"],
    ["other.invalid", "sslmode=require&sslrootcert=db.crt", "TLS", "refused"],
    ["127.0.0.1", "sslmode=require", "TLS", "refused"],
    ["127.0.0.1", { ssl: true }, "TLS", "refused"],
    // pg takes the host from this parameter.
    ["127.0.0.1", `host=${NAME}`, "no TLS", "refused"],
];

for (const [host, settings, server, expected] of CASES) {
    const title = JSON.stringify(settings, (field, value: unknown) => (field === "ca" ? "its certificate" : value));
    test(`${host} with ${title}, on a server with ${server}: ${expected}`, async (t) => {
        t.mock.method(process, "emitWarning", () => undefined);
        let login: Login = "refused";
        const port = await startServer(t, server, (found) => (login = found));
        const database =
            typeof settings === "string"
                ? `postgres://${username}@${host}:${port}${pathname}?${settings}`
                : { host, port, user: username, database: pathname.slice(1), ...settings };
        const grant = open(t, database, {}, null).grant(quest());
        if (expected === "refused") await assert.rejects(grant, /SSL|TLS|cert/);
        else assert.equal((await grant).outcome, "applied");
        assert.equal(login, expected);
    });
}
