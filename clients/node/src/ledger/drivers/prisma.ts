import { POSTGRESQL_ONLY } from "../failures.js";
import type { Connection, Driver, Row } from "./driver.js";

export interface Prisma {
    $queryRawUnsafe(text: string, ...values: unknown[]): Promise<Row[]>;
    $executeRawUnsafe(text: string, ...values: unknown[]): Promise<number>;
    $transaction(work: (tx: Prisma) => Promise<void>, options: object): Promise<unknown>;
    /** A transaction lacks it. */
    readonly $connect?: unknown;
    /** Prisma has no public way to read these. They are used only for diagnostics. */
    readonly _engineConfig?: { activeProvider?: string; transactionOptions?: { isolationLevel?: string } };
}

function connectionOf(tx: Prisma): Connection {
    return {
        db: tx,
        call: ({ text }, values) => tx.$queryRawUnsafe(text, ...values),
        query: (text, values) => tx.$queryRawUnsafe(text, ...values),
        update: (text, values) => tx.$executeRawUnsafe(text, ...values),
        // Prisma reports success when PostgreSQL answers COMMIT with ROLLBACK.
        async checkBeforeCommit() {
            await tx.$executeRawUnsafe("SELECT 1");
        },
    };
}

export function prisma(client: Prisma): Driver {
    if (!client.$connect) return { connection: connectionOf(client) };
    if (client._engineConfig?.activeProvider === "mysql") throw new TypeError(POSTGRESQL_ONLY);
    return {
        isolation: client._engineConfig?.transactionOptions?.isolationLevel,
        autocommit: ({ text }, values) => client.$queryRawUnsafe(text, ...values),
        transact: (work, { timeoutMs }) =>
            client.$transaction((tx) => work(connectionOf(tx)), {
                isolationLevel: "ReadCommitted",
                timeout: timeoutMs,
            }),
    };
}
