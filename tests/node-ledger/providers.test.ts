// The URLs of the manual's table of providers, in the Node.js ledger, reward-ledger and the backup job. PostgreSQL gets
// certificates of each provider's shape. Every host name leads to that server, on loopback.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import dns from "node:dns";
import { chownSync, existsSync, mkdtempSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { test, type TestContext } from "node:test";

import { Ledger } from "fence-client";

import { AUTHORITY, type Certificate, END_ENTITY, issue } from "./certificates.js";
import { newId } from "./fixture.js";
import { quest, until } from "./game.js";
import { Pair } from "./postgres-pair.js";

/** The server's certificate, and then the authorities that it sends. */
type Chain = Certificate[];

interface Provider {
    /** The start of its row. */
    readonly row: string;
    readonly host: string;
    /** What the CA file has. */
    readonly roots: Certificate[];
    readonly chain: Chain;
    /** The parameters that the provider's own URL has, beside its `sslmode`. */
    readonly extra?: string;
}

const PROGRAMS = ["Node.js", "reward-ledger", "the backup job"];
const SIGNS = [AUTHORITY, "keyUsage=critical,keyCertSign,cRLSign"];
const serves = (...names: string[]): string[] => [
    END_ENTITY,
    "extendedKeyUsage=serverAuth",
    `subjectAltName=${names.map((name) => `DNS:${name}`).join(",")}`,
];

const stranger = issue("/CN=Another Root CA", SIGNS);

function behindIntermediate(name: string, keyType: "ec" | "rsa", extensions = SIGNS): Pick<Provider, "roots" | "chain"> {
    const root = issue("/CN=Root CA", SIGNS);
    const intermediate = issue("/CN=Intermediate CA", extensions, root);
    return { roots: [root], chain: [issue(`/CN=${name}`, serves(name), intermediate, keyType), intermediate] };
}

/** A bundle has many roots, and the server's is not the first. */
function inBundle({ roots, chain }: Pick<Provider, "roots" | "chain">): Pick<Provider, "roots" | "chain"> {
    return { roots: [issue("/CN=Root CA of another region", SIGNS), ...roots], chain };
}

const instanceCa = issue("/dnQualifier=1f0c/CN=Google Cloud SQL Server CA/O=Google, Inc", [AUTHORITY], undefined, "rsa");
const clusterCa = issue("/OU=default/CN=game", SIGNS);
const RDS = { row: "Amazon RDS", host: "game.rds.invalid", ...inBundle(behindIntermediate("game.rds.invalid", "rsa")) };
const PROVIDERS: Provider[] = [
    RDS,
    {
        // Its certificate names the instance, and no host.
        row: "Cloud SQL without",
        host: "127.0.0.1",
        roots: [instanceCa],
        chain: [issue("/CN=project:game/O=Google, Inc/C=US", [END_ENTITY], instanceCa, "rsa")],
    },
    {
        row: "Azure, Neon",
        host: "ep-game.neon.invalid",
        ...inBundle(behindIntermediate("*.neon.invalid", "ec")),
        extra: "&channel_binding=require",
    },
    {
        row: "Supabase",
        host: "aws-0.pooler.invalid",
        ...behindIntermediate("*.pooler.invalid", "ec", [AUTHORITY]),
    },
    {
        row: "CloudNativePG",
        host: "game-rw.default.invalid",
        roots: [clusterCa],
        chain: [issue("/CN=game-rw", serves("game-rw", "game-rw.default", "game-rw.default.invalid"), clusterCa)],
    },
];

const pair = await Pair.start();
const [{ data, bin }] = await pair.query<{ data: string; bin: string }>(
    "SELECT current_setting('data_directory') AS data, setting AS bin FROM pg_config WHERE name = 'BINDIR'",
);
await pair.query("ALTER USER game PASSWORD 'secret'; GRANT pg_read_all_data TO game");
const rules = join(data, "pg_hba.conf");
writeFileSync(rules, `host all game 127.0.0.1/32 scram-sha-256\n${readFileSync(rules, "utf8")}`);
const original = readFileSync(join(data, "postgresql.auto.conf"), "utf8");

/** Gives the server this chain, or turns its TLS off. */
async function serve(chain: Chain | null): Promise<void> {
    const file = `${newId()}.pem`;
    const { uid, gid } = statSync(data);
    writeFileSync(join(data, file), chain ? chain.map(({ cert }) => cert).join("") + chain[0].key : "", { mode: 0o600 });
    chownSync(join(data, file), uid, gid);
    const settings = `ssl = ${chain ? "on" : "off"}\nssl_cert_file = '${file}'\nssl_key_file = '${file}'\n`;
    writeFileSync(join(data, "postgresql.auto.conf"), original + settings);
    await pair.query("SELECT pg_reload_conf()");
    await until(async () => (await pair.query("SELECT WHERE current_setting('ssl_key_file') = $1", [file])).length > 0);
}

/** The parameters in a row of the table. */
function parametersOf(row: string): string {
    const lines = readFileSync("postgres.md", "utf8").split("\n");
    const parameters = lines.find((line) => line.startsWith(`| ${row}`) && line.includes("`ssl"))?.split("`")[1];
    assert(parameters, `the table has no row ${row}`);
    return parameters;
}

/** pg ignores `hostaddr`, so `grant` replaces its resolver. */
function urlOf(host: string, parameters: string): string {
    return `postgres://game:secret@${host}:${pair.ports.primary}/postgres?hostaddr=127.0.0.1&${parameters}`;
}

function providerUrl({ row, host, roots, extra = "" }: Provider): string {
    const file = resolve(`${newId()}.pem`);
    writeFileSync(file, roots.map(({ cert }) => cert).join(""));
    return urlOf(host, parametersOf(row).replace(/(?<=sslrootcert=).*/, file) + extra);
}

/** Runs a script in a new directory, which is also its home. */
function shell(script: string, url: string, variables = {}): { directory: string; failure: string | null } {
    const directory = resolve(mkdtempSync("job-"));
    const PATH = [process.env.LEASE_TEST_PROGRAMS, bin, process.env.PATH].join(":");
    const env = { PATH, HOME: directory, REWARD_LEDGER_STORE: url, ...variables };
    const { status, stderr } = spawnSync("sh", ["-c", script], { cwd: directory, env, encoding: "utf8" });
    return { directory, failure: status === 0 ? null : stderr };
}

/** The manual's block that has this command. */
function job(command: string): string {
    const blocks = readFileSync("backups.md", "utf8").split(/```(?:sh)?\n/);
    return String(blocks.find((block, index) => index % 2 === 1 && block.includes(command)));
}

function backUp(url: string): string | null {
    const { directory, failure } = shell(job("pg_dump"), url);
    assert.equal(existsSync(join(directory, "ledger.dump")), failure === null);
    return failure;
}

async function grant(t: TestContext, url: string): Promise<string | null> {
    const { lookup } = dns;
    const resolver = t.mock.method(dns, "lookup", (_host: string, ...rest: Parameters<typeof lookup>[1][]) => {
        Reflect.apply(lookup, dns, ["127.0.0.1", ...rest]);
    });
    const [ledger, reward] = [new Ledger(null, url), quest()];
    const failure = await ledger.grant(reward).then(() => null, String);
    await ledger.close();
    resolver.mock.restore();
    assert.deepEqual(await pair.goldOf([reward.player]), [failure === null ? 500 : 0]);
    return failure;
}

/** Why each of `PROGRAMS` has failed. */
async function failuresOf(t: TestContext, url: string): Promise<(string | null)[]> {
    return [await grant(t, url), shell("reward-ledger totals 1", url).failure, backUp(url)];
}

async function assertAccepted(t: TestContext, url: string): Promise<void> {
    assert.deepEqual(await failuresOf(t, url), [null, null, null]);
}

async function assertRefused(t: TestContext, url: string): Promise<void> {
    for (const [index, failure] of (await failuresOf(t, url)).entries()) {
        assert.match(failure ?? `${PROGRAMS[index]} has connected`, /certificate|support (SSL|TLS)/);
    }
}

for (const provider of PROVIDERS) {
    test(`${provider.row}: every program accepts the server, and no other`, async (t) => {
        const url = providerUrl(provider);
        await serve(provider.chain);
        await assertAccepted(t, url);
        // An address has no name to get wrong.
        if (provider.host !== "127.0.0.1") await assertRefused(t, url.replace(`@${provider.host}`, "@other.invalid"));

        await serve([issue(`/CN=${provider.host}`, serves(provider.host), stranger), stranger]);
        await assertRefused(t, url);
        await serve(null);
        await assertRefused(t, url);
    });
}

test("Cloud SQL's proxy, which has no TLS on loopback, is accepted", async (t) => {
    await serve(null);
    await assertAccepted(t, urlOf("127.0.0.1", parametersOf("Cloud SQL through")));
});

test("without an sslmode in the URL, the backup and the restore verify the server", async () => {
    const url = providerUrl(RDS).replace("sslmode=verify-full&", "");
    await serve(RDS.chain);
    assert.equal(backUp(url), null);
    assert.match(String(backUp(url.replace(RDS.host, "other.invalid"))), /does not match host name/);

    const { directory } = shell(job("pg_dump"), url);
    await serve(null);
    const bare = urlOf(RDS.host, "application_name=backup");
    assert.match(String(backUp(bare)), /does not support SSL/);
    // If `migrate` ran after the failure, it would create an empty ledger.
    const restore = `cd '${directory}'; alias reward-ledger=true\n${job("pg_restore")}`;
    assert.match(String(shell(restore, bare).failure), /does not support SSL/);
});

test("sslrootcert=system trusts the runtime's authorities, and checks the name", async () => {
    await serve(RDS.chain);
    const file = join(RDS.roots[1].directory, "cert.pem");
    const trust = { NODE_EXTRA_CA_CERTS: file, SSL_CERT_FILE: file };
    // Node.js reads its authorities when it starts.
    const program = `
        const dns = require("node:dns"), { lookup } = dns;
        dns.lookup = (host, ...rest) => lookup("127.0.0.1", ...rest);
        new (require("fence-client").Ledger)(null, process.env.REWARD_LEDGER_STORE).balances(1);`;
    for (const command of [`node --input-type=commonjs -e '${program}'`, "reward-ledger totals 1"]) {
        const url = urlOf(RDS.host, "sslrootcert=system");
        assert.equal(shell(command, url, trust).failure, null);
        assert.match(String(shell(command, url).failure), /certificate/);
        assert.match(String(shell(command, url.replace(RDS.host, "other.invalid"), trust).failure), /certificate/);
    }
});
