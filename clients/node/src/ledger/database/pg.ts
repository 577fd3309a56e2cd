// The part of pg's API that the ledger uses. Declaring it here keeps @types/pg out of the package's own types.

import type { Duplex } from "node:stream";

export interface Result {
    readonly rows: Record<string, unknown>[];
    readonly rowCount: number | null;
}

export interface Notice {
    readonly message?: string;
    readonly routine?: string;
}

export interface Client {
    readonly host: string;
    readonly ssl: unknown;
    readonly readyForQuery: boolean;
    readonly connection: {
        readonly stream: Duplex;
        /** The options that it will pass to `tls.connect`. */
        ssl: boolean | string | object;
        on(event: "readyForQuery", listener: (message: { status: string }) => void): unknown;
    };
    on(event: "error", listener: (error: Error) => void): unknown;
    on(event: "notice", listener: (notice: Notice) => void): unknown;
    emit(event: "error", error: Error): unknown;
    /** Text with several statements has a result for each. */
    query(query: string | object, values?: unknown[]): Promise<Result | Result[]>;
    release(destroy: boolean): void;
}

export interface Pool {
    readonly totalCount: number;
    on(event: "connect" | "acquire" | "remove" | "error", listener: (client: Client) => void): unknown;
    on(event: "release", listener: (isDestroyed: unknown, client: Client) => void): unknown;
    connect(): Promise<Client>;
    end(): Promise<void>;
}

export interface Pg {
    readonly Client: new (config: object) => Client;
    readonly Pool: new (config: object) => Pool;
}

export function lastResult(reply: Result | Result[]): Result {
    return Array.isArray(reply) ? (reply.at(-1) as Result) : reply;
}
