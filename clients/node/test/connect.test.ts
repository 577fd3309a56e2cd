import assert from "node:assert/strict";
import { execFile, spawn, spawnSync } from "node:child_process";
import dns from "node:dns";
import { once } from "node:events";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { inspect, promisify } from "node:util";

import { type ClientOptions, FenceClient, startStore } from "../src/index.js";
import { settingsOf } from "../src/settings.js";
import { LONG, Relay, temporaryDirectory, waitUntil } from "./fixture.js";

const run = promisify(execFile);
/** With these timeouts, a test hangs if `connect` retries an error that is permanent. */
const PATIENT = { requestTimeoutMs: 60_000, operationTimeoutMs: LONG };
const STORE_BIN = process.env.LEASE_STORE_BIN ?? "lease-store";
const INDEX = JSON.stringify(join(__dirname, "../src/index.js"));

function hasStopped(adminUrl: string): Promise<void> {
    return waitUntil(() =>
        fetch(adminUrl).then(
            () => false,
            () => true,
        ),
    );
}

test("server lists and URLs give hosts, credentials, a database and TLS", () => {
    const cases: [string | string[], string][] = [
        ["a, b:1 ,[::1]:2", "a:7420,b:1,[::1]:2|||0|false"],
        [["10.0.0.1:1", "my_host"], "10.0.0.1:1,my_host:7420|||0|false"],
        [" REDISS://:@a/ ", "a:6379|||0|true"],
        ["redis://pw@a:1/3", "a:1||pw|3|false"],
        ["redis://u%3A:p%40%23+@a:1", "a:1|u:|p@#+|0|false"],
        ["redis://u:p,@/:=%@a:1,b:2/2", "a:1,b:2|u|p,@/:=%|2|false"],
        ["c,redis://:p@a:1/2, redis://:p@b:2/2", "c:7420,a:1,b:2||p|2|false"],
    ];
    for (const [servers, expected] of cases) {
        const { endpoints, username, password, database, tls } = settingsOf(servers, {});
        const addresses = endpoints.map((endpoint) => endpoint.address).join();
        assert.equal([addresses, username, password as string, database, tls !== undefined].join("|"), expected);
    }
});

test("a bad server list names the problem and never the password", () => {
    const cases: [unknown, RegExp][] = [
        [undefined, /must be a string/],
        ["", /entry 1/],
        ["7420", /entry 1/],
        ["a:1,::1:7420", /entry 2/],
        ["a:70000", /port/],
        ["http://:hunter2@a", /scheme/],
        ["redis://u:hunter2", /entry 1/],
        ["hunter2@a:1", /entry 1/],
        ["redis://:hunter2@a/x", /database/],
        ["redis://a?password=hunter2", /query/],
        ["redis://:hunter2@a,rediss://b", /different URL schemes/],
        ["redis://:hunter2@a,redis://:x@b", /different passwords/],
    ];
    for (const [servers, problem] of cases) {
        const check = (error: unknown) => problem.test(String(error)) && !inspect(error).includes("hunter2");
        assert.throws(() => settingsOf(servers as string, {}), check, String(servers));
    }
    assert.throws(() => settingsOf("a", { pasword: "x" } as ClientOptions), /unknown option pasword/);
});

test("connect skips nodes that are down or silent, and otherwise names each with its cause", async (t) => {
    await using store = await startStore();
    const [down, silent] = [new Relay(store.address), new Relay(store.address)];
    const addresses = [await down.listen(), await silent.listen()];
    t.after(() => [down, silent].forEach((relay) => relay.close()));
    down.goDown();
    silent.holdReplies();
    await assert.rejects(FenceClient.connect(addresses, { requestTimeoutMs: 300, operationTimeoutMs: 500 }), {
        name: "StoreUnavailableError",
        message: new RegExp(`^cannot connect to lease-store: ${addresses.join(": .+; ")}: no reply within 300 ms$`),
    });
    await using client = await FenceClient.connect([...addresses, store.address], PATIENT);
    assert.ok((await client.acquire("a")).isValid);
    await assert.rejects(FenceClient.connect(new URL(store.adminUrl).host, PATIENT), {
        name: "StoreUnavailableError",
        message: /: the server answered with HTTP; use the client port of lease-store, not its admin port$/,
    });
});

test("a password is required, never shown, and read again for each connection", async (t) => {
    const file = join(temporaryDirectory(t), "password");
    const secret = "p@ss:word-0123456789";
    writeFileSync(file, secret, { mode: 0o600 });
    await using store = await startStore({ args: ["--password-file", file] });
    await assert.rejects(FenceClient.connect(store.address, PATIENT), { name: "RequestRefusedError", code: "NOAUTH" });
    await assert.rejects(FenceClient.connect(store.address, { ...PATIENT, password: "hunter2" }), (error) => {
        const shown = inspect(error, { depth: null });
        return shown.includes("WRONGPASS") && !shown.includes("hunter2");
    });

    await using byUrl = await FenceClient.connect(`redis://:${encodeURIComponent(secret)}@${store.address}/2`, PATIENT);
    await byUrl.acquire("a", { ttlMs: LONG });
    let password = secret;
    await using client = await FenceClient.connect(store.address, { ...PATIENT, password: () => password });
    await client.acquire("a", { ttlMs: LONG });
    // The wait needs a new connection. Retrying cannot cure a wrong password, so it ends at once.
    password = "revoked";
    await assert.rejects(client.acquire("a", { waitMs: Infinity }), { name: "RequestRefusedError", code: "WRONGPASS" });
});

test("TLS verifies the server's certificate", async (t) => {
    const directory = temporaryDirectory(t);
    await run(STORE_BIN, ["certs", "--dir", directory]);
    const args = ["--tls-cert", join(directory, "node-1.pem"), "--tls-key", join(directory, "node-1.key")];
    await using store = await startStore({ args });
    await assert.rejects(FenceClient.connect(`rediss://${store.address}`, PATIENT), /certificate/);
    const tls = { ca: readFileSync(join(directory, "ca.pem")) };
    await using client = await FenceClient.connect(store.address, { ...PATIENT, tls });
    assert.ok(await client.withLease("a", (lease) => lease.isValid));
});

test("each new connection reads the CA file, and keeps the last good one", async (t) => {
    const directory = temporaryDirectory(t);
    const file = (name: string): string => join(directory, name);
    for (const name of ["old", "new"]) await run(STORE_BIN, ["certs", "--dir", file(name)]);
    const caFile = file("old/ca.pem");
    const args = ["--tls-cert", file("old/node-1.pem"), "--tls-key", file("old/node-1.key")];
    await using store = await startStore({ args });
    const relay = new Relay(store.address);
    t.after(() => relay.close());
    const warnings: Error[] = [];
    const timeouts = { requestTimeoutMs: 60_000, operationTimeoutMs: 60_000 };
    const options = { ...timeouts, tls: { caFile }, onWarning: (error: Error) => warnings.push(error) };
    await using client = await FenceClient.connect(await relay.listen(), options);
    const reconnect = (): Promise<boolean> => {
        relay.breakConnections();
        return client.withLease("a", (lease) => lease.isValid);
    };

    cpSync(file("new"), file("old"), { recursive: true });
    assert.ok(await reconnect());
    writeFileSync(caFile, readFileSync(caFile).subarray(0, 100));
    assert.ok((await reconnect()) && (await reconnect()));
    assert.equal(warnings.length, 1);
    assert.match(String(warnings[0]), /ca\.pem.*keeping the previous/);
    assert.throws(() => FenceClient.create(store.address, options), /cannot read the CA file .*ca\.pem/);
    assert.throws(() => FenceClient.create(store.address, { tls: { caFile, ca: Buffer.of() } }), /combined/);
});

test("a password leaves the host in plain text only by choice", async (t) => {
    // This address exists only in the new network namespace.
    const setup = 'ip link set lo up && ip address add 192.0.2.1 dev lo && exec "$@"';
    const namespace = ["--map-root-user", "--net", "sh", "-c", setup, "sh"];
    if (spawnSync("unshare", [...namespace, "true"]).status !== 0) {
        t.skip("no network namespace can be created");
        return;
    }
    const passwordFile = join(temporaryDirectory(t), "password");
    writeFileSync(passwordFile, "secret");
    const program = `
    import { FenceClient, startStore } from ${INDEX};
    import { Relay } from ${JSON.stringify(join(__dirname, "fixture.js"))};
    const store = await startStore({ args: ["--password-file", ${JSON.stringify(passwordFile)}] });
    const relay = new Relay(store.address);
    const remote = await relay.listen("192.0.2.1");
    const password = "secret";
    const report = async (servers, options) => {
        const client = FenceClient.create(servers, { ...${JSON.stringify(PATIENT)}, ...options });
        console.log(await client.withLease("a", { waitMs: Infinity }, () => "ok").catch((error) => error.code));
        await client.close();
    };
    await report(remote, { password });
    await report(remote, { password: () => password });
    await report(remote, {});
    // The first server would accept the password, and the second is down.
    const mixed = [store.address, "192.0.2.1:1"];
    await report(mixed, { password });
    console.log(await FenceClient.connect(mixed, { password }).then((client) => client.close(), (error) => error.code));
    console.log(relay.count(password));
    await report("redis://" + remote, { password });
    await report(remote, { password, tls: false });
    await report(store.address.replace("127.0.0.1", "localhost"), { password });
    await report(store.address.replace("127.0.0.1", "[::ffff:127.0.0.1]"), { password });
    relay.close();
    await store.stop();`;
    const { stdout } = await run("unshare", [...namespace, process.execPath, "--input-type=module", "-e", program]);
    const refused = ["NOTLS", "NOTLS", "NOAUTH", "NOTLS", "NOTLS"];
    assert.deepEqual(stdout.trim().split("\n"), [...refused, "0", "ok", "ok", "ok", "ok"]);
});

test("a name that does not resolve does not keep a password from another server", async (t) => {
    const password = "secret";
    const file = join(temporaryDirectory(t), "password");
    writeFileSync(file, password);
    await using store = await startStore({ args: ["--password-file", file] });
    t.mock.method(dns, "lookup", (host: string, _options: unknown, callback: () => void) => {
        if (host === "127.0.0.1") process.nextTick(callback, null, [{ address: host, family: 4 }]);
    });
    await using client = await FenceClient.connect([store.address, "slow.test:7420"], { password, operationTimeoutMs: 15_000 });
    await using lease = await client.acquire("a", { ttlMs: LONG });
    assert.ok(lease.isValid);
});

test("startStore says how to install the server, and why it did not start", async () => {
    const bin = join(__dirname, "missing");
    await assert.rejects(startStore({ bin }), /missing: the program was not found. Install it .* LEASE_STORE_BIN/);
    await assert.rejects(startStore({ args: ["--no-such-flag"] }), /exited with code \d+\n.*--no-such-flag/);
});

test("a process exits by itself after close, and takes a forgotten store with it", async () => {
    const program = `
    import { FenceClient, startStore } from ${INDEX};
    const store = await startStore();
    const client = await FenceClient.connect([store.address, store.address], { requestTimeoutMs: ${LONG} });
    await client.acquire("a", { ttlMs: ${LONG} });
    const waiting = client.acquire("a", { waitMs: Infinity }).catch((error) => error.name);
    await client.tryAcquire("a", { waitMs: 50 });
    await client.close();
    console.log(await waiting, store.adminUrl);`;
    const env = { ...process.env, LEASE_STORE_DATA_DIR: "conflicts-with-memory" };
    const { stdout, stderr } = await run(process.execPath, ["--input-type=module", "-e", program], {
        env,
        timeout: 60_000,
    });
    const [error, adminUrl = ""] = stdout.trim().split(" ");
    assert.equal(error, "ClientClosedError");
    assert.match(stderr, /^.*FenceWarning: lease "a" is left to expire: .*\n.*--trace-warnings.*\n$/);
    await hasStopped(adminUrl);
});

test("a store stops when its process is killed, as test runners do after a timeout", async () => {
    const program = `require(${INDEX}).startStore().then((store) => console.log(store.adminUrl)); process.stdin.resume();`;
    for (const signal of ["SIGTERM", "SIGKILL"] as const) {
        const child = spawn(process.execPath, ["-e", program], { stdio: ["pipe", "pipe", "inherit"] });
        const [line] = (await once(child.stdout, "data")) as [Buffer];
        const adminUrl = line.toString().trim();
        await (await fetch(adminUrl)).arrayBuffer();
        child.kill(signal);
        await hasStopped(adminUrl);
    }
});

test("startStore refuses options that it would otherwise ignore", async () => {
    await assert.rejects(startStore({ path: "a" } as never), /unknown option path; use bin, args/);
    await assert.rejects(startStore("a" as never), /options must be of type object/);
    await assert.rejects(startStore({ args: "--allow-flush" } as never), /args must be an array of strings/);
});

test("a file name in place of a certificate is refused", () => {
    for (const ca of ["ca.pem", ["ca.pem"]]) {
        assert.throws(() => settingsOf("a", { tls: { ca } }), /tls.ca must be the contents of a PEM file/);
    }
});
