// Prisma 8 runs raw SQL only from a template, and returns only declared columns. That rules out `tx.query`.

import { type Call, type Driver, replaceParameters, type Row } from "./driver.js";
import { endingReadOnly } from "./read-only.js";

export interface Prisma8 {
    readonly raw: {
        sql(parts: string[], ...values: unknown[]): { returnsRow(columns: object): { build(): unknown } };
    };
    query(plan: unknown): PromiseLike<Row[]>;
    /** A transaction lacks it. */
    readonly close?: unknown;
}

const TEXT = { codecId: "pg/text@1", nullable: true };

export function prisma8(db: Prisma8): Driver {
    if (!db.close)
        throw new TypeError("the ledger cannot use a transaction of Prisma 8; pass the client to new Ledger");
    // Each statement uses its parameters once and in order.
    const call: Call = async ({ text, columns }, values) => {
        const parts = values.length === 0 ? [text] : replaceParameters(text, () => "\0").split("\0");
        const row = Object.fromEntries(columns.map((column) => [column, TEXT]));
        return await db.query(
            db.raw
                .sql(parts, ...values)
                .returnsRow(row)
                .build(),
        );
    };
    return endingReadOnly(call, undefined, 1);
}
