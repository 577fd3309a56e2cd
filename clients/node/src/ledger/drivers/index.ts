// Recognizes the drivers by their shape, so that the package depends on none of them.

import type { Driver } from "./driver.js";
import { type Drizzle, drizzle } from "./drizzle.js";
import { type PgClient, pgClient, type PgPool, pgPool } from "./pg.js";
import { type PostgresJs, postgresJs } from "./postgres-js.js";
import { type Prisma, prisma } from "./prisma.js";

export function driverOf(db: unknown): Driver {
    const has = (key: string): boolean => (db as Record<string, unknown> | undefined)?.[key] !== undefined;
    // Prisma comes first, because its models may have any of the other names.
    if (has("$queryRawUnsafe")) return prisma(db as Prisma);
    if (has("unsafe") && typeof db === "function") return postgresJs(db as PostgresJs);
    if (has("totalCount")) return pgPool(db as PgPool);
    if (has("escapeLiteral") && has("query")) return pgClient(db as PgClient);
    if (has("session") && has("dialect")) return drizzle(db as Drizzle, driverOf((db as Drizzle).session.client));
    throw new TypeError("the database must be an object of pg, postgres.js, Drizzle on either of them, or Prisma");
}
