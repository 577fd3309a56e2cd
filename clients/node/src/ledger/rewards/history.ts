import { range } from "../../options.js";
import { amount, BIGINT_MAX, fields } from "../arguments.js";
import type { Sql } from "../database/statements.js";
import { serializable } from "../json.js";
import type { Id } from "../types.js";
import { player as checkPlayer } from "./encoding.js";
import type { EntryKind, HistoryEntry, HistoryOptions, HistoryPage } from "./types.js";

type EntryRow = [string, EntryKind, string, string, string, string, string | null, string | null];

const checkOptions = fields(
    "cannot read a history",
    {},
    { before: (value, what) => (value === null ? undefined : amount(value, what)), limit: range(1, 500) },
);

function entryOf([id, kind, event, item, digits, recordedAtMs, reverses, reason]: EntryRow): HistoryEntry {
    const recordedAt = new Date(Number(recordedAtMs));
    return serializable({ id, kind, event, item, amount: BigInt(digits), recordedAt, reverses, reason });
}

export async function readHistory(sql: Sql, player: Id, options: HistoryOptions): Promise<HistoryPage> {
    checkPlayer(player, "the player");
    checkOptions(options);
    const { before, limit = 100 } = options;
    // One more entry shows whether there is a next page.
    const rows = await sql.call<EntryRow>("internal_entries", [player, before ?? BIGINT_MAX, limit + 1].map(String));
    const entries = rows.slice(0, limit).map(entryOf);
    return { entries, next: rows.length > limit ? (entries.at(-1)?.id ?? null) : null };
}
