import type { QueryFunction } from "../types.js";
import type { Driver, Row } from "./driver.js";

export function queryFunction(query: QueryFunction): Driver {
    return {
        async autocommit({ text, columns }, values) {
            const result = await query(text, values);
            if (columns.length === 0) return [];
            const rows: unknown = Array.isArray(result) ? result : (result as { rows?: unknown } | undefined)?.rows;
            const isRow = (row: unknown): boolean => Object.keys(row ?? {}).length === columns.length;
            if (Array.isArray(rows) && rows.every(isRow)) return rows as Row[];
            throw new TypeError(
                "the query function must return an array of rows, or an object with that array as rows",
            );
        },
    };
}
