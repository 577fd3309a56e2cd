import type dns from "node:dns";
import net from "node:net";
import tls from "node:tls";

import { AbstractConnector } from "ioredis";

import type { TlsOptions } from "../options.js";
import { now, startTimeout } from "../runtime/clock.js";
import { Resolver } from "./resolver.js";

/** How long the check of the server list waits for a name. A slower one is checked when the client connects to it. */
const CHECK_NAME_WITHIN_MS = 250;

/**
 * Opens sockets to one host. Node.js tries each of its addresses until one accepts, but a paused node accepts too, so
 * the addresses that have failed are tried last.
 */
export class Dialer {
    readonly #host: string;
    readonly #port: number;
    readonly #resolver = new Resolver();
    /** When each of the host's current addresses last failed, or 0. */
    #failedAt = new Map<string, number>();
    #isRemote: Promise<boolean> | undefined;

    constructor(host: string, port: number) {
        this.#host = host;
        this.#port = port;
    }

    get hasSeveralAddresses(): boolean {
        return this.#failedAt.size > 1;
    }

    /** Whether the host had an address outside this host at the first call. False if its name did not resolve in time. */
    isRemote(): Promise<boolean> {
        // A connection to the wildcard address stays on this host too.
        const isLocal = ({ address }: dns.LookupAddress): boolean => isLoopback(address) || WILDCARDS.includes(address);
        return (this.#isRemote ??= new Promise((resolve) => {
            const stopTimeout = startTimeout(CHECK_NAME_WITHIN_MS, () => resolve(false));
            this.#resolver.resolve(this.#host, {}, (_, found) => {
                stopTimeout();
                resolve(!found.every(isLocal));
            });
        }));
    }

    dial(tlsOptions: TlsOptions | undefined): net.Socket {
        const options = { host: this.#host, port: this.#port, autoSelectFamily: true, lookup: this.#lookup };
        const servername = net.isIP(this.#host) ? undefined : this.#host;
        const socket = tlsOptions
            ? tls.connect({ ...options, servername, ...tlsOptions } as tls.ConnectionOptions)
            : net.connect(options);
        return socket.once("connect", () => this.#demote(triedAddresses(socket).slice(0, -1)));
    }

    failed(socket: net.Socket): void {
        this.#demote(triedAddresses(socket));
    }

    #demote(addresses: string[]): void {
        for (const address of addresses) this.#failedAt.set(address, now());
    }

    readonly #lookup: net.LookupFunction = (host, options, callback) => {
        this.#resolver.resolve(host, options, (error, found) => {
            if (error) {
                callback(error, []);
                return;
            }
            const failedAt = ({ address }: dns.LookupAddress): number => this.#failedAt.get(address) ?? 0;
            this.#failedAt = new Map(found.map((each) => [each.address, failedAt(each)]));
            const ordered = found.toSorted((a, b) => failedAt(a) - failedAt(b));
            callback(null, ordered);
        });
    };
}

const WILDCARDS = ["0.0.0.0", "::"];
const LOOPBACK = new net.BlockList();
LOOPBACK.addSubnet("127.0.0.0", 8);
LOOPBACK.addAddress("::1", "ipv6");

export function isLoopback(address: string): boolean {
    return LOOPBACK.check(address, net.isIPv6(address) ? "ipv6" : "ipv4");
}

/** Empty for a host with one address. */
function triedAddresses(socket: net.Socket): string[] {
    const tried = socket.autoSelectFamilyAttemptedAddresses as string[] | undefined;
    return tried?.map((address) => address.slice(0, address.lastIndexOf(":"))) ?? [];
}

/** Gives ioredis the socket that its option `dial` opens. */
export class DialConnector extends AbstractConnector {
    readonly #dial: () => net.Socket;

    constructor(options: unknown) {
        super(0);
        this.#dial = (options as { dial: () => net.Socket }).dial;
    }

    connect(): Promise<net.Socket> {
        return new Promise((resolve) => {
            this.stream = this.#dial().once("error", (error) => (this.firstError = error));
            resolve(this.stream);
        });
    }
}
