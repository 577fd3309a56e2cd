import { parseArgs } from "node:util";

import { type Row, ROWS } from "./rows.js";

export interface Options {
    readonly rows: readonly Row[];
    readonly rounds: number;
    readonly seconds: number;
    readonly players: number;
    readonly release: string | undefined;
    readonly redisConnections: number;
}

function rowNamed(name: string): Row {
    const row = ROWS.find((row) => row.name === name);
    if (!row) throw new Error(`there is no row "${name}"; use ${ROWS.map((row) => row.name).join(", ")}`);
    return row;
}

function positive(option: string, text: string, kind: "number" | "integer"): number {
    const value = Number(text);
    const isOfKind = kind === "integer" ? Number.isInteger(value) : Number.isFinite(value);
    if (!isOfKind || value <= 0) throw new Error(`${option} must be a positive ${kind}, not "${text}"`);
    return value;
}

export function parseOptions(): Options {
    const { values } = parseArgs({
        options: {
            row: { type: "string", multiple: true },
            rounds: { type: "string", default: "11" },
            seconds: { type: "string", default: "2" },
            players: { type: "string", default: "100000" },
            release: { type: "string" },
            // One for each caller, because a pipelined WAIT blocks the other callers on its connection.
            "redis-connections": { type: "string", default: "64" },
        },
    });
    const runnable = ROWS.filter(({ name }) => values.release !== undefined || !name.startsWith("release:"));
    return {
        rows: values.row?.flatMap((names) => names.split(",")).map(rowNamed) ?? runnable,
        release: values.release,
        rounds: positive("--rounds", values.rounds, "integer"),
        seconds: positive("--seconds", values.seconds, "number"),
        players: positive("--players", values.players, "integer"),
        redisConnections: positive("--redis-connections", values["redis-connections"], "integer"),
    };
}
